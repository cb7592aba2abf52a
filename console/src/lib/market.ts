// What the pages read from offers and leases. Price limits come from the node's quotes.

import { parseDuration } from './format';
import { isReserved } from './reservations';
import type { Lease, Offer, Price } from './types';

/** Values of a trait that are listed: anybody can offer machines in ten thousand regions. */
const MOST_VALUES = 100;

export const trait = (offer: Offer, key: string): string[] =>
  offer.traits.filter((one) => one.startsWith(`${key}=`)).map((one) => one.slice(key.length + 1));

/** Values of a trait in the book, what most providers have first: one with many offers counts once. */
export function common(offers: Offer[], key: string): string[] {
  const who = new Map<string, Set<string>>();
  for (const offer of offers) {
    for (const value of trait(offer, key)) who.set(value, (who.get(value) ?? new Set()).add(offer.provider));
  }
  return [...who].sort(([, a], [, b]) => b.size - a.size).map(([value]) => value);
}

/** The same as a list to choose from. */
export const values = (offers: Offer[], key: string): string[] => common(offers, key).slice(0, MOST_VALUES).sort();

/** Whether every offer that has this image boots it only as a confidential machine. */
export function isConfidential(offers: Offer[], image: string): boolean {
  const having = offers.filter((offer) => trait(offer, 'image').includes(image));
  return having.length > 0 && having.every((offer) => trait(offer, 'confidential').includes(image));
}

/** One offer of each node that serves the addresses of other providers' machines, the best reputation first. */
export function gateways(offers: Offer[]): Offer[] {
  const serving = offers.filter((offer) => offer.digest && trait(offer, 'ingress').includes('gateway'));
  const byNode = new Map(serving.map((offer) => [offer.node, offer]));
  return [...byNode.values()].sort((a, b) => Number(b.points) - Number(a.points)).slice(0, MOST_VALUES);
}

/** Stretches of time that a plot of prices has at most. */
const MOST_STRETCHES = 40;

/** The median price of each stretch of time, the oldest first. */
export function medians(prices: Price[]): { at: number; price: bigint }[] {
  const [from, to] = [prices[0]?.at ?? 0, prices.at(-1)?.at ?? 0];
  const length = Math.max(1, (to - from + 1) / MOST_STRETCHES);
  const stretches = new Map<number, Price[]>();
  for (const price of prices) {
    const at = Math.floor((price.at - from) / length);
    stretches.set(at, [...(stretches.get(at) ?? []), price]);
  }
  return [...stretches.values()].map((within) => {
    const sorted = within.map((one) => BigInt(one.price_per_second)).sort((a, b) => (a < b ? -1 : 1));
    return { at: within.at(-1)!.at, price: sorted[Math.floor((sorted.length - 1) / 2)]! };
  });
}

/** What a lease has cost its buyer up to now. Of what was burned at its end, the bond was the provider's. */
export function cost(lease: Lease, now: number): bigint {
  if (lease.ended) {
    const { paid, fee, burned, bond_to_provider, penalty } = lease.ended;
    const forfeited = BigInt(burned) - (BigInt(lease.bond) - BigInt(bond_to_provider));
    return BigInt(paid) + BigInt(fee) + BigInt(penalty) + (forfeited > 0n ? forfeited : 0n);
  }
  if (!lease.started_at) return 0n;
  const seconds = Math.max(0, Math.min(now, lease.funded_until) - lease.started_at);
  return BigInt(lease.rate) * BigInt(seconds);
}

/** What an open lease still holds of its buyer's money. */
export function held(lease: Lease, now: number): bigint {
  if (lease.state === 'active') return BigInt(lease.rate) * BigInt(Math.max(0, lease.funded_until - now));
  const opened = lease.events.find(({ event }) => event.lease_opened)?.event.lease_opened;
  return lease.state === 'opened' ? BigInt(lease.rate) * BigInt(Number(opened?.duration ?? 0)) : 0n;
}

export const sum = (amounts: bigint[]): bigint => amounts.reduce((all, one) => all + one, 0n);

/** What the active ones of some leases cost together, in base units a second. Reserved ones are paid already. */
export const totalRate = (leases: Lease[]): bigint =>
  sum(leases.filter((lease) => lease.state === 'active' && !isReserved(lease)).map(({ rate }) => BigInt(rate)));

/** The uptime that an offer promises, in percent. Its trait may go on with further terms: `99.5/1d/10m`. */
export function promisedUptime(offer: Offer): number | undefined {
  return parseFloat(trait(offer, 'uptime')[0] ?? '') || undefined;
}

/** Whether the provider may take the machine back. Only a bid that allows this gets such an offer. */
export const isInterruptible = (offer: Offer): boolean => trait(offer, 'interruptible').length > 0;

/** The notice of an interruptible offer, in seconds. */
export const noticeOf = (offer: Offer): number | undefined => parseDuration(trait(offer, 'interruptible')[0] ?? '');

/** Whether a provider is among those that a voucher pays. An empty list has all. */
export const isAmong = (provider: string, listed: string[] = []): boolean =>
  !listed.length || listed.some((one) => one.toLowerCase() === provider.toLowerCase());

/** The offers of machines that are in the book. */
export const forSale = (offers: Offer[] | undefined): Offer[] => (offers ?? []).filter((offer) => offer.digest && !isStorageOffer(offer));

export const byPrice = (a: Offer, b: Offer): number => Number(BigInt(a.price_per_second) - BigInt(b.price_per_second));

export const isOpen = (lease: Lease): boolean => lease.state === 'opened' || lease.state === 'active';

export const needsAttention = (lease: Lease): boolean => isOpen(lease) && Boolean(lease.warning || lease.trouble);

export const isStorageOffer = (offer: Offer): boolean => offer.unit.vcpus === 0;

/** Whether a buyer's lease holds a volume's backups, by the name and label that its node gives those. */
export const isStorageLease = (lease: Lease): boolean => !lease.access && !!lease.labels?.volume && !!lease.name?.startsWith('storage-');
