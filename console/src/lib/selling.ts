// A provider's figures: what it has earned, how much of its host was leased, and what the market asks.

import { DAY, billedDays } from './days';
import { forSale } from './market';
import type { Lease, Offer, Resources } from './types';

/** Base units of burned fee for one point. */
export const POINT = 10n ** 9n;

/** Pay arrives with claims and with the end of a lease. The fee of each becomes reputation points. */
export const payments = (lease: Lease): { at: number; amount: bigint; fee: bigint }[] =>
  lease.events.flatMap(({ timestamp, event }) => {
    const amount = event.lease_claimed?.net ?? event.lease_ended?.paid_to_provider;
    const fee = (event.lease_claimed ?? event.lease_ended)?.fee ?? 0;
    return amount === undefined ? [] : [{ at: timestamp, amount: BigInt(String(amount)), fee: BigInt(String(fee)) }];
  });

/** The share of `capacity` that was leased on a day, in percent. Today counts up to `now`. */
export function utilisation(leases: Lease[], part: 'vcpus' | 'memory_mib', capacity: number, day: number, now: number): number {
  const seconds = (lease: Lease) => billedDays(lease, day, day + DAY, now)[0]?.seconds ?? 0;
  const used = leases.reduce((all, lease) => all + (lease.size?.[part] ?? 0) * seconds(lease), 0);
  return (100 * used) / Math.max(1, capacity * Math.min(DAY, now - day));
}

export interface Suggestion {
  /** Base units a second. */
  median: bigint;
  lowest: bigint;
  providers: number;
  /** Whether nobody offers this size, so that the prices of other sizes were scaled to it. */
  isScaled: boolean;
}

/** What other providers ask for a machine of this size. Each counts once, by its lowest price, however many offers it has. */
export function suggestPrice(offers: Offer[] | undefined, unit: Resources, own: string | undefined): Suggestion | undefined {
  if (!(unit.vcpus > 0 && unit.memory_mib > 0)) return undefined;
  const rivals = forSale(offers).filter((offer) => !offer.mine && offer.provider !== own && (offer.unit.gpus ?? 0) === (unit.gpus ?? 0));
  const alike = rivals.filter((offer) => offer.unit.vcpus === unit.vcpus && offer.unit.memory_mib === unit.memory_mib);
  const lowest = new Map<string, bigint>();
  for (const offer of alike.length ? alike : rivals) {
    // Half of a price is taken to be for the processors, and half for the memory.
    const factor = (unit.vcpus / offer.unit.vcpus + unit.memory_mib / Math.max(1, offer.unit.memory_mib)) / 2;
    const price = (BigInt(offer.price_per_second) * BigInt(Math.round(factor * 10_000))) / 10_000n;
    if (price < (lowest.get(offer.provider) ?? price + 1n)) lowest.set(offer.provider, price);
  }
  const prices = [...lowest.values()].sort((a, b) => Number(a - b));
  const median = prices[Math.floor((prices.length - 1) / 2)];
  return median === undefined ? undefined : { median, lowest: prices[0] ?? median, providers: prices.length, isScaled: !alike.length };
}
