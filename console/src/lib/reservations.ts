// The arithmetic of reserved capacity. Prices are base units for one unit and one hour, and times are chain time.

import { time } from './format';
import { t } from './texts';
import type { Lease, SeriesInfo } from './types';

export const HOUR = 3600;
/** The shortest lease, seconds. */
export const MIN_LEASE = 300;
/** The rate of a lease that a reservation pays for, base units a second. */
export const NOMINAL_RATE = 1n;
/** A whole, in basis points. */
export const BPS = 10_000;

interface Hours {
  start: number;
  end: number;
}

/** Whether a rate could be that of a reservation, of up to 65,536 units. Events say no more of a bid or lease. */
export const isNominal = (rate: string): boolean => BigInt(rate) >= NOMINAL_RATE && BigInt(rate) <= NOMINAL_RATE << 16n;

export const isReserved = (lease: Lease): boolean => lease.reserved ?? isNominal(lease.rate);

/** Whether a message of the node says that the market lacks the contract. Its code is that of any chain error. */
export const lacksContract = (problem: string): boolean => /has no \S+ contract/.test(problem);

/** The number of the series' hour that a moment falls in. */
export const hourAt = (series: SeriesInfo, at: number): number => Math.floor((at - series.start) / HOUR);

/** The hours that are not over. One that has begun counts. */
export const hoursLeft = ({ start, end }: Hours, now: number): number => Math.max(0, Math.ceil((end - Math.max(start, now)) / HOUR));

export const costOf = (price: string | bigint, units: number, hours: number): bigint => BigInt(price) * BigInt(units) * BigInt(hours);

export const shareOf = (amount: bigint, bps: number): bigint => (amount * BigInt(bps)) / BigInt(BPS);

export const imagesOf = ({ traits }: SeriesInfo): string[] => traits.filter((one) => one.startsWith('image=')).map((one) => one.slice('image='.length));

export const span = ({ start, end }: Hours): string => t.reservations.span(time(start, 'short'), time(end, 'short'));

/** Whether a number field holds a whole number from 1 to `maximum`. An empty one holds null. */
export const isCount = (value: number | null, maximum = Infinity): boolean => value !== null && Number.isInteger(value) && value >= 1 && value <= maximum;

/** The value of a `datetime-local` field in Unix seconds; 0 if it is empty. */
export const parseMoment = (text: string): number => Math.floor(Date.parse(text) / 1000) || 0;
