// Providers' records, counted as in node/chain/src/client/history/track_record.rs.

import type { Address } from 'viem';

import type { PastLease } from './history';
import type { Network } from './network';

export interface TrackRecord {
  leases: number;
  buyers: number;
  paidSeconds: number;
  neverStarted: number;
  rejected: number;
  givenUp: number;
}

/** The record of each provider that has one of these leases. */
export function trackRecords(leases: PastLease[], periods: Pick<Network, 'hold' | 'notice'>): Map<Address, TrackRecord> {
  const byProvider = new Map<Address, PastLease[]>();
  for (const lease of leases) {
    if (!byProvider.get(lease.provider)?.push(lease)) byProvider.set(lease.provider, [lease]);
  }
  return new Map([...byProvider].map(([provider, sold]) => [provider, trackRecord(sold, periods)]));
}

export function trackRecord(sold: PastLease[], { hold, notice }: Pick<Network, 'hold' | 'notice'>): TrackRecord {
  const count = (wanted: PastLease['reason']) => sold.filter(({ reason }) => reason === wanted).length;
  // The last seconds of a lease that failed were burned, not paid.
  const burned: Partial<Record<PastLease['reason'], number>> = { rejected: hold + notice, provider_closed: hold };
  const paid = ({ startedAt, paidUntil, reason }: PastLease) =>
    startedAt === undefined ? 0 : Math.max(0, paidUntil - startedAt - (burned[reason] ?? 0));
  return {
    leases: sold.length,
    buyers: new Set(sold.map(({ buyer }) => buyer)).size,
    paidSeconds: sold.reduce((sum, lease) => sum + paid(lease), 0),
    neverStarted: count('aborted'),
    rejected: count('rejected'),
    givenUp: count('provider_closed'),
  };
}
