// The prices of a rate card as a provider types them, and beside the market's.

import { RATE_PARTS, type Rates, priceOf, toRates } from '../lib/cards';
import { parseAmount } from '../lib/format';
import type { MarketRates, Resources } from '../lib/types';

/** Tokens an hour. A price that nobody has touched is missing, so that it stays exact. */
export type TypedRates = Partial<Record<keyof Rates, string>>;

/** The typed prices in base units a second; undefined if one is no amount. */
export function parseRates(typed: TypedRates): Partial<Rates> | undefined {
  const rates: Partial<Rates> = {};
  for (const part of RATE_PARTS.filter((one) => typed[one] !== undefined)) {
    const hourly = parseAmount(typed[part] ?? '');
    if (hourly === undefined) return undefined;
    rates[part] = hourly / 3600n;
  }
  return rates;
}

/** What others ask for a size, in base units a second. The node's estimate is of machines without GPUs. */
export function marketPrice(market: MarketRates | undefined, size: Resources): bigint | undefined {
  const isSize = [size.vcpus, size.memory_mib, size.disk_gib].every((part) => Number.isInteger(part) && part >= 0);
  if (!market?.providers || !isSize || !size.vcpus || size.gpus) return undefined;
  return priceOf(toRates(market.rates), size) || undefined;
}

/** By how many percent a price is above the market's. */
export const premium = (own: bigint, market: bigint): number => Math.round((100 * Number(own)) / Number(market) - 100);
