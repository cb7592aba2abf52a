// Days as bills count them: in UTC, each named by its first second.

import type { Lease } from './types';

export const DAY = 86_400;

export const dayOf = (seconds: number): number => seconds - (seconds % DAY);

/** The days that the time from `from` up to `until` touches. */
export const daysOf = (from: number, until: number): number[] =>
  Array.from({ length: Math.max(0, Math.ceil((until - dayOf(from)) / DAY)) }, (_, at) => dayOf(from) + at * DAY);

/** Today, and the days before it. */
export const lastDays = (now: number, count: number): number[] => daysOf(now - (count - 1) * DAY, now + 1);

/** The seconds for which a lease was billed on each day between `from` and `until`, up to `now`. */
export function billedDays(lease: Lease, from: number, until: number, now: number): { day: number; seconds: number }[] {
  if (!lease.started_at) return [];
  const start = Math.max(from, lease.started_at);
  const end = Math.min(until, lease.ended ? lease.started_at + lease.metered_seconds : Math.min(now, lease.funded_until));
  if (end <= start) return [];
  return daysOf(start, end).map((day) => ({ day, seconds: Math.min(end, day + DAY) - Math.max(start, day) }));
}
