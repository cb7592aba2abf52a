import { post } from '../lib/api';
import { node } from '../lib/node.svelte';
import type { Offer, QuoteInfo, QuoteRequest } from '../lib/types';

/** Seconds that a machine may take to start if its disk comes along. */
export const LONGEST_START = 1800;

/** A quote, or why the node made none, with the request and the order book that it was asked for. */
export interface Answer {
  key: string;
  offers: Offer[] | undefined;
  quote?: QuoteInfo;
  problem?: string;
}

/** The node's quote for a machine. It is asked for again when the request or the order book changes. */
export class Quoted {
  /** The last answer, which is that of an earlier request while `isPending`. */
  answer = $state.raw<Answer | undefined>();
  readonly #request: () => Partial<QuoteRequest> | undefined;
  readonly #key = $derived.by(() => {
    const request = this.#request();
    return request && JSON.stringify(request);
  });

  /** Lasts as long as the component that creates it. Without a request, nothing is asked. */
  constructor(request: () => Partial<QuoteRequest> | undefined, book: () => Offer[] | undefined) {
    this.#request = request;
    $effect(() => {
      const key = this.#key;
      const offers = book();
      // A request that failed is repeated when the node is back.
      void node.link;
      if (!key) return;
      let isWanted = true;
      void post<QuoteInfo>('/v1/quotes', JSON.parse(key))
        .then((quote) => ({ quote }), (error: Error) => ({ problem: error.message }))
        .then((result) => {
          if (isWanted) this.answer = { key, offers, ...result };
        });
      return () => (isWanted = false);
    });
  }

  get isPending(): boolean {
    return this.#key !== undefined && this.#key !== this.answer?.key;
  }

  /** The price limit for the current request, in base units a second; 0 while there is none. */
  get limit(): bigint {
    const quote = this.isPending ? undefined : this.answer?.quote;
    return quote && !quote.refusal ? BigInt(quote.terms.max_rate) : 0n;
  }
}
