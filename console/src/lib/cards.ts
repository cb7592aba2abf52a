// Rate cards and speeds, by the rules of market/src/rate_card.rs and speed.rs. Lists use them; what is paid comes from a quote.

import type { Offer, ProposedRates, Resources, SpeedFigures } from './types';

/** Base units a second. */
export type Rates = Record<keyof ProposedRates, bigint>;
type Terms = Pick<Offer, 'unit' | 'traits' | 'price_per_second'>;

export const RATE_PARTS = ['vcpu', 'memory_gib', 'disk_gib'] as const;
const MAX_RATE = 10n ** 18n - 1n;
const MAX_COUNT = 2n ** 32n - 1n;
const SIZED_PARTS = ['vcpus', 'memory_mib', 'disk_gib'] as const;

type Largest = Record<(typeof SIZED_PARTS)[number], number>;

/** The numbers of a trait `key=1:2:3`, if it has three and none is above `maximum`. */
function three(traits: string[], key: string, maximum: bigint): [bigint, bigint, bigint] | undefined {
  const text = traits.find((one) => one.startsWith(`${key}=`))?.slice(key.length + 1) ?? '';
  if (!/^\d+:\d+:\d+$/.test(text)) return undefined;
  const numbers = text.split(':').map(BigInt) as [bigint, bigint, bigint];
  return numbers.every((one) => one <= maximum) ? numbers : undefined;
}

function statedRates(traits: string[]): Rates | undefined {
  const found = three(traits, 'rates', MAX_RATE);
  return found && { vcpu: found[0], memory_gib: found[1], disk_gib: found[2] };
}

/** Sorting a large book asks for each card many times. */
const parsed = new WeakMap<string[], { rates: Rates; largest: Largest } | undefined>();

/** With a missing or malformed trait, an offer sells only its unit. */
function cardOf({ traits }: Terms) {
  if (!parsed.has(traits)) {
    const [rates, upTo] = [statedRates(traits), three(traits, 'up-to', MAX_COUNT)];
    parsed.set(traits, rates && upTo && { rates, largest: { vcpus: Number(upTo[0]), memory_mib: Number(upTo[1]), disk_gib: Number(upTo[2]) } });
  }
  return parsed.get(traits);
}

export const toRates = ({ vcpu, memory_gib, disk_gib }: ProposedRates): Rates => ({
  vcpu: BigInt(vcpu),
  memory_gib: BigInt(memory_gib),
  disk_gib: BigInt(disk_gib),
});

/** The price of a size, with that of its memory rounded up. */
export const priceOf = (rates: Rates, { vcpus, memory_mib, disk_gib = 0 }: Pick<Resources, keyof Largest>): bigint =>
  rates.vcpu * BigInt(vcpus) + (rates.memory_gib * BigInt(memory_mib) + 1023n) / 1024n + rates.disk_gib * BigInt(disk_gib);

/** The rates of an own offer at its present price. While it is not announced, its trait may have only their proportions. */
export function ownRates({ traits, unit, price_per_second }: Terms): Rates | undefined {
  const rates = statedRates(traits);
  const [price, stated] = [BigInt(price_per_second), rates && priceOf(rates, unit)];
  if (!rates || !stated || !price) return rates;
  const scale = (rate: bigint) => (rate * price) / stated;
  return { vcpu: scale(rates.vcpu), memory_gib: scale(rates.memory_gib), disk_gib: scale(rates.disk_gib) };
}

/** `size` with at least the vCPUs, memory and disk of `minimum`. */
export const atLeast = <T extends Resources>(size: T, minimum: Partial<Largest>): T => ({
  ...size,
  ...Object.fromEntries(SIZED_PARTS.map((part) => [part, Math.max(size[part] ?? 0, minimum[part] ?? 0)])),
});

const exceeds = (size: Partial<Largest>, limit: Resources) => SIZED_PARTS.some((part) => (size[part] ?? 0) > (limit[part] ?? 0));

/** Whether an offer sells machines larger than its unit. */
export function sellsLarger(offer: Terms): boolean {
  const card = cardOf(offer);
  return !!card && exceeds(card.largest, offer.unit);
}

/** The largest machine that an offer sells as one unit. */
export function largestOf(offer: Terms): Resources {
  const card = cardOf(offer);
  return card ? atLeast(offer.unit, card.largest) : offer.unit;
}

/** What so many vCPUs do together: interpolated below the number that was measured, and in proportion above it. */
export const speedOfMachine = ({ single, all, vcpus: measured }: SpeedFigures, vcpus: number): number =>
  Math.floor(vcpus >= measured ? (all * vcpus) / measured : (single * (measured - vcpus) + all * (vcpus - 1)) / (measured - 1));

/** The speed of one vCPU that this node expects of an offer; 0 if it states none. */
export const speedOf = (offer: Offer): number => offer.speed?.expected.single ?? 0;

/** The speed of an offer's unit for one token an hour; 0 if it states none. */
export const valueOf = (offer: Offer): number => offer.speed?.value ?? 0;

/** An offer as a buyer gets it who wants at least this size. It is the same object unless a rate card enlarges its unit. */
export function sized(offer: Offer, wanted: Partial<Largest>): Offer {
  const card = exceeds(wanted, offer.unit) ? cardOf(offer) : undefined;
  const largest = largestOf(offer);
  // A field may hold a fraction, or a number too large to count with.
  if (!card || exceeds(wanted, largest) || !SIZED_PARTS.every((part) => Number.isInteger(wanted[part] ?? 0))) return offer;
  const unit = atLeast(offer.unit, wanted);
  const more = (part: keyof Largest) => (unit[part] ?? 0) - (offer.unit[part] ?? 0);
  const price = BigInt(offer.price_per_second) + priceOf(card.rates, { vcpus: more('vcpus'), memory_mib: more('memory_mib'), disk_gib: more('disk_gib') });
  const units = Math.min(offer.units, ...SIZED_PARTS.map((part) => (unit[part] ? Math.floor((largest[part] ?? 0) / unit[part]) : Infinity)));
  const hourly = (Number(price) * 3600) / 1e18;
  const speed = offer.speed && { ...offer.speed, value: hourly ? speedOfMachine(offer.speed.expected, unit.vcpus) / hourly : null };
  return { ...offer, unit, units, price_per_second: String(price), speed };
}
