// Which leases and bids the lists of machines show.

import { isStorageLease } from './market';
import type { Bid, Lease } from './types';

export const rented = (leases: Lease[]): Lease[] => leases.filter((lease) => lease.role === 'buyer' && !isStorageLease(lease));

/** Bids that have no lease yet. */
export const pending = (bids: Bid[], leases: Lease[]): Bid[] =>
  bids.filter((bid) => ['seeking', 'accepted', 'settled'].includes(bid.phase) && !leases.some((lease) => lease.id === bid.id));

/** Whether each word occurs in a machine's name, id, image, region, provider or labels. */
export function matches(lease: Lease, words: string): boolean {
  const labels = Object.entries(lease.labels ?? {}).map(([key, value]) => `${key}=${value}`);
  const text = [lease.name, lease.image, lease.region, lease.provider_name, ...labels].join(' ').toLowerCase();
  return words
    .toLowerCase()
    .split(/\s+/)
    .every((word) => text.includes(word) || lease.id.startsWith(word));
}
