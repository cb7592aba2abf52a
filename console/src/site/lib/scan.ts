// Reads logs from the newest block backwards, in the widest ranges that the endpoint serves. It finds that width by
// bisection, as node/chain/src/rpc/logs.rs does.

import { type Hex, toHex } from 'viem';

import { Refused, type Requester } from './rpc';

/** Blocks that one request spans at most. */
const MAX_SPAN = 100_000n;
/** Blocks that are read again, because a reorganisation or a lagging endpoint may have hidden their logs. */
const OVERLAP = 64n;
/** A limit is tried again after this time: it may have been one on results, in a busy range. */
const REMEMBERED_MS = 600_000;

const min = (a: bigint, b: bigint) => (a < b ? a : b);
const max = (a: bigint, b: bigint) => (a > b ? a : b);

export interface Filter {
  address: Hex;
  topics: unknown[];
}

export class Scan {
  readonly #rpc: Requester;
  readonly #filter: Filter;
  readonly #first: bigint;
  readonly #found: (logs: unknown[]) => void;
  /** The blocks that have been read, both included. */
  #read?: { oldest: bigint; newest: bigint };
  #served = 0n;
  #refused?: { span: bigint; at: number };

  /** `found` gets the logs of each range from block `first` on, and some of them more than once. */
  constructor(rpc: Requester, filter: Filter, first: bigint, found: (logs: unknown[]) => void) {
    this.#rpc = rpc;
    this.#filter = filter;
    this.#first = first;
    this.#found = found;
  }

  /** The oldest block that has been read, while older ones remain. */
  get cutAt(): bigint | undefined {
    return this.#read && this.#read.oldest > this.#first ? this.#read.oldest : undefined;
  }

  /** Reads the blocks up to `head` that are new since the last call. The first call only sets the start. */
  async follow(head: bigint): Promise<void> {
    const read = (this.#read ??= { oldest: head + 1n, newest: head });
    let from = max(read.oldest, read.newest + 1n - min(OVERLAP, this.#span()));
    while (from <= head) {
      from += await this.#page(head - from + 1n, (span) => from + span - 1n);
      read.newest = max(read.newest, from - 1n);
    }
  }

  /** Reads one range of older blocks, if there are any. */
  async older(): Promise<void> {
    const read = this.#read;
    if (!read || read.oldest <= this.#first) return;
    const last = read.oldest - 1n;
    read.oldest -= await this.#page(read.oldest - this.#first, () => last);
  }

  #span(): bigint {
    if (!this.#refused || performance.now() - this.#refused.at > REMEMBERED_MS) return MAX_SPAN;
    return this.#served ? (this.#served + this.#refused.span) / 2n : max(1n, this.#refused.span / 4n);
  }

  /** Reads up to `wanted` blocks, of which `lastOf` gives the last, and returns how many. */
  async #page(wanted: bigint, lastOf: (span: bigint) => bigint): Promise<bigint> {
    for (;;) {
      const span = min(wanted, this.#span());
      const last = lastOf(span);
      const params = [{ ...this.#filter, fromBlock: toHex(last - span + 1n), toBlock: toHex(last) }];
      try {
        const logs = await this.#rpc.request({ method: 'eth_getLogs', params });
        if (!Array.isArray(logs)) throw new Error('the chain’s endpoint has answered eth_getLogs with invalid data');
        this.#found(logs);
        this.#served = max(this.#served, span);
        return span;
      } catch (error) {
        if (!(error instanceof Refused)) throw error;
        if (span === 1n) {
          // The width was not the cause: the endpoint may have pruned this block.
          this.#refused = undefined;
          throw error;
        }
        if (span <= this.#served) this.#served = 0n;
        this.#refused = { span, at: performance.now() };
      }
    }
  }
}
