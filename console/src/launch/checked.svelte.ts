import { get, post } from '../lib/api';
import { node } from '../lib/node.svelte';

/** How long a request must stay the same before it is sent. */
const SETTLE_MS = 300;

/** The answer to a request that changes nothing. It is sent again when the request or the balance changes. */
export class Checked<T> {
  /** The last good answer, which is that of an earlier request unless `isGood`. */
  value = $state.raw<T | undefined>();
  #problem = $state('');
  #answered = $state<string | undefined>();
  readonly #request: () => [path: string, body: object | null] | undefined;
  readonly #key = $derived.by(() => {
    const request = this.#request();
    return request && JSON.stringify([...request, node.link, node.wallet?.free, node.wallet?.reserved]);
  });

  /** Lasts as long as the component that creates it. Without a request, nothing is asked. One without a body is a GET. */
  constructor(request: () => [path: string, body: object | null] | undefined) {
    this.#request = request;
    $effect(() => {
      const key = this.#key;
      if (!key) return;
      const [path, body] = JSON.parse(key) as [string, object | null];
      const timer = setTimeout(async () => {
        const [value, problem] = await (body ? post<T>(path, body) : get<T>(path)).then(
          (answer) => [answer, ''] as const,
          (error: Error) => [this.value, error.message] as const,
        );
        if (key === this.#key) [this.value, this.#problem, this.#answered] = [value, problem, key];
      }, SETTLE_MS);
      return () => clearTimeout(timer);
    });
  }

  get isPending(): boolean {
    return this.#key !== undefined && this.#key !== this.#answered;
  }

  /** Why the node refuses the current request. */
  get problem(): string {
    return this.#key && !this.isPending ? this.#problem : '';
  }

  get isGood(): boolean {
    return this.#key !== undefined && !this.isPending && !this.#problem;
  }
}
