// A provider's figures: the fees that it has burned, and how much of its host was leased.

import { DAY, billedDays } from './days';
import type { Lease } from './types';

/** Base units of burned fee for one point. */
export const POINT = 10n ** 9n;

/** The fees of a lease's claims and of its end, which become reputation points. */
export const fees = (lease: Lease): { at: number; fee: bigint }[] =>
  lease.events.flatMap(({ timestamp, event }) => {
    const fee = (event.lease_claimed ?? event.lease_ended)?.fee;
    return fee === undefined ? [] : [{ at: timestamp, fee: BigInt(String(fee)) }];
  });

/** The share of `capacity` that was leased on a day, in percent. Today counts up to `now`. */
export function utilisation(leases: Lease[], part: 'vcpus' | 'memory_mib', capacity: number, day: number, now: number): number {
  const seconds = (lease: Lease) => billedDays(lease, day, day + DAY, now)[0]?.seconds ?? 0;
  const used = leases.reduce((all, lease) => all + (lease.size?.[part] ?? 0) * seconds(lease), 0);
  return (100 * used) / Math.max(1, capacity * Math.min(DAY, now - day));
}
