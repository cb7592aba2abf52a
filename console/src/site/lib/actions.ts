// What an account can do with a lease, by the rules of docs/reference/contracts.md.

import type { Address } from 'viem';

import type { Lease } from './chain';

export type Action = 'topUp' | 'close' | 'abort' | 'finish';

export function actionsOn(lease: Lease, account: Address, now: number, hold: number): Action[] {
  if (lease.state === 'opened') return now > lease.activateBy ? ['abort'] : [];
  if (lease.state !== 'active') return [];
  if (lease.buyer !== account) return now >= lease.fundedUntil + hold ? ['finish'] : [];
  return now < lease.fundedUntil && lease.fundedUntil < lease.maxEnd ? ['topUp', 'close'] : ['close'];
}

/** The base units that the buyer gets back if the lease is billed up to `end`. */
export function unused(lease: Lease, end: number): bigint {
  const seconds = { opened: lease.duration, active: Math.max(0, lease.fundedUntil - end), none: 0, ended: 0 }[lease.state];
  return lease.rate * BigInt(seconds);
}
