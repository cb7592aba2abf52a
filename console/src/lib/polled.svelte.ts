import { get } from './api';
import { watching } from './watching';

/** The last answer of a route, which is read every `ms` for as long as the component that creates this lasts. */
export class Polled<T> {
  value = $state.raw<T | undefined>();
  /** Why the last read has failed. The value stays. */
  problem = $state('');
  readonly #pathOf: () => string | undefined;
  readonly #path = $derived.by(() => this.#pathOf());
  /** Changes when the answers that are on their way have become outdated. */
  #era = 0;

  /** A `path` that is a function may change, which forgets the value. While it gives none, nothing is read. */
  constructor(path: string | (() => string | undefined), ms: number) {
    this.#pathOf = typeof path === 'string' ? () => path : path;
    $effect(() => {
      this.set(undefined);
      return this.#path ? watching(ms, () => void this.read()) : undefined;
    });
  }

  /** Takes the answer to a change, which no earlier read may replace. */
  set(value: T | undefined): void {
    this.#era++;
    [this.value, this.problem] = [value, ''];
  }

  readonly read = async (): Promise<void> => {
    const [path, era] = [this.#path, this.#era];
    if (!path) return;
    try {
      const value = await get<T>(path);
      if (era === this.#era) [this.value, this.problem] = [value, ''];
    } catch (error) {
      if (era === this.#era) this.problem = (error as Error).message;
    }
  };
}
