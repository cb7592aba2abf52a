// Which reservation pays for a machine: the rules of `sublet rent`.

import { duration } from '../lib/format';
import { isAmong } from '../lib/market';
import { MIN_LEASE, span } from '../lib/reservations';
import { t } from '../lib/texts';
import type { ReservationInfo } from '../lib/types';
import { type Criteria, type Size, covers, traitsOf } from './offers';

const bySize = (a: Size, b: Size): number => a.vcpus - b.vcpus || a.memory_mib - b.memory_mib || a.disk_gib - b.disk_gib || a.gpus - b.gpus;

/** The reservations with the size, image, traits and provider: the smallest first, and of those the one that ends first. */
export function withMachine(held: ReservationInfo[], criteria: Criteria): ReservationInfo[] {
  // Reservations state no speed.
  if (criteria.speed) return [];
  const traits = [`image=${criteria.image}`, ...traitsOf(criteria)];
  const providers = criteria.provider ? [criteria.provider] : [];
  return held
    .filter(({ series }) => covers(series.unit, criteria.size) && isAmong(series.provider, providers) && traits.every((one) => series.traits.includes(one)))
    .sort((a, b) => bySize(a.series.unit, b.series.unit) || a.end - b.end);
}

/** Why a reservation cannot pay for a lease of so many seconds now; empty if it can. */
export function whyNot(held: ReservationInfo, seconds: number): string {
  const texts = t.reservations.launch;
  if (held.longest_lease < MIN_LEASE) return texts.notNow(span(held));
  if (!held.chosen) return texts.notChosen;
  if (!held.free) return texts.taken;
  return held.longest_lease < seconds ? texts.tooShort(duration(held.longest_lease - (held.longest_lease % 60))) : '';
}
