import { untrack } from 'svelte';

import { watching } from '../../lib/watching';
import { messageOf } from './text';

/** The last result of a read, which is repeated every `ms` for as long as the component that creates this lasts. */
export class Live<T> {
  value = $state.raw<T | undefined>();
  /** Why the last read has failed. The value stays. */
  problem = $state('');
  readonly #read: () => Promise<T>;
  #last = Promise.resolve();
  #waiting = 0;

  constructor(read: () => Promise<T>, ms: number) {
    this.#read = read;
    $effect(() => untrack(() => watching(ms, () => void (this.#waiting || this.refresh()))));
  }

  /** Reads anew, after any read that is under way. */
  refresh(): Promise<void> {
    this.#waiting++;
    return (this.#last = this.#last.then(async () => {
      try {
        this.value = await this.#read();
        this.problem = '';
      } catch (error) {
        this.problem = messageOf(error);
      } finally {
        this.#waiting--;
      }
    }));
  }
}
