// The names and records of the providers in the order book.

import { get } from './api';
import { short } from './format';
import type { ProviderProfile } from './types';

/** The node reads the chain's history for each answer. */
const EVERY_MS = 60_000;

class Providers {
  /** Undefined until the first answer, which may take seconds. No page waits for it. */
  all = $state.raw<ProviderProfile[] | undefined>();
  problem = $state('');
  readonly #byAddress = $derived(Object.fromEntries((this.all ?? []).map((one) => [one.address.toLowerCase(), one])));
  #askedAt = -Infinity;

  of(address: string): ProviderProfile | undefined {
    return this.#byAddress[address.toLowerCase()];
  }

  /** A provider in running text: its name, if that is known, and its address. */
  label(address: string): string {
    this.refresh();
    return [this.of(address)?.name, short(address)].filter(Boolean).join(' ');
  }

  /** Reads the list, unless that was done within the last minute. */
  refresh(): void {
    if (performance.now() - this.#askedAt < EVERY_MS) return;
    this.#askedAt = performance.now();
    get<ProviderProfile[]>('/v1/providers').then(
      (all) => ([this.all, this.problem] = [all, '']),
      (error: Error) => (this.problem = error.message),
    );
  }
}

export const providers = new Providers();

export const failures = (record: ProviderProfile): number => record.never_started + record.rejected + record.given_up;
