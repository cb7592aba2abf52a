import { get } from './api';
import { watching } from './watching';

/** The last answer of a route, which is read every `ms` for as long as the component that creates this lasts. */
export class Polled<T> {
  value = $state.raw<T | undefined>();
  /** Why the last read has failed. The value stays. */
  problem = $state('');
  readonly #path: string;

  constructor(path: string, ms: number) {
    this.#path = path;
    $effect(() => watching(ms, () => void this.read()));
  }

  readonly read = async (): Promise<void> => {
    try {
      this.value = await get<T>(this.#path);
      this.problem = '';
    } catch (error) {
      this.problem = (error as Error).message;
    }
  };
}
