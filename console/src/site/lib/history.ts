// Finds leases by their `LeaseOpened` events, because the Market has no list of them, and reads their present state.

import { type Address, type Hex, type RpcLog, encodeEventTopics, parseEventLogs } from 'viem';

import { marketAbi } from './abi';
import type { Chain, Lease } from './chain';
import { Refused, quantity } from './rpc';
import { Scan } from './scan';
import { messageOf } from './text';

/** How long one call of `read` searches older blocks, so that results appear while the search goes on. */
const SEARCH_MS = 2_500;
/** How long a search rests after an error. Pruned logs do not come back, but a rate limit passes. */
const REST_MS = { refused: 60_000, failed: 3_000 };
/** A lease that ended this long ago is not read again: no reorganisation brings it back. */
const FINAL_SECONDS = 3_600;
const EVENT = { abi: marketAbi, eventName: 'LeaseOpened' } as const;

export interface PastLease extends Lease {
  /** When billing began, if it has and the lease's event was found. */
  startedAt?: number;
}

export interface Found {
  /** The newest first. */
  leases: PastLease[];
  /** The time of the newest block. */
  now: number;
  /** The time from which blocks have been searched, while older ones remain. */
  since?: number;
  /** Whether the next `read` searches further. */
  isSearching: boolean;
  /** Why the search has stopped for now. */
  problem?: string;
}

/** Where a search of older blocks ends. */
export interface Depth {
  leases: number;
  ranges: number;
}

export const WHOLE: Depth = { leases: Infinity, ranges: Infinity };

export class History {
  readonly #chain: Chain;
  readonly #scans: Scan[];
  readonly #opened = new Map<Hex, { block: bigint; maxDuration?: number }>();
  readonly #final = new Map<Hex, Lease>();
  readonly #stalled = new Map<Scan, { problem: string; until: number }>();
  #ranges = 0;

  /** Follows the leases that match one of the filters. An empty filter matches all. */
  constructor(chain: Chain, filters: { buyer?: Address; provider?: Address }[]) {
    this.#chain = chain;
    const { market: address, block } = chain.network;
    this.#scans = filters.map((args) => new Scan(chain.rpc, { address, topics: encodeEventTopics({ ...EVENT, args }) }, block, (logs) => this.#note(logs)));
  }

  /** Reads new blocks and some older ones. Calls must not overlap. */
  async read(depth: Depth): Promise<Found> {
    const head = await this.#chain.block();
    const mayGoOn = (scan: Scan) => scan.cutAt !== undefined && performance.now() >= (this.#stalled.get(scan)?.until ?? 0);
    const isSearching = () => this.#scans.some(mayGoOn) && this.#opened.size < depth.leases && this.#ranges < depth.ranges;
    const problems: string[] = [];
    for (const scan of this.#scans) await scan.follow(head.number).catch((error: unknown) => problems.push(messageOf(error)));
    for (const end = performance.now() + SEARCH_MS; isSearching() && performance.now() < end; this.#ranges++) {
      for (const scan of this.#scans.filter(mayGoOn)) await this.#older(scan);
    }
    problems.push(...[...this.#stalled.values()].map(({ problem }) => problem));

    const leases = await this.#leases(head.time);
    const [cut] = this.#scans.flatMap(({ cutAt }) => cutAt ?? []).sort((a, b) => Number(b - a));
    let since: number | undefined;
    if (cut !== undefined) since = cut > head.number ? head.time : (await this.#chain.block(cut)).time;
    return { leases, now: head.time, since, isSearching: isSearching(), problem: problems[0] };
  }

  /** Lists a lease whose event has not been found, as the oldest. */
  include(id: Hex): void {
    if (!this.#opened.has(id)) this.#opened.set(id, { block: 0n });
  }

  async #older(scan: Scan): Promise<void> {
    try {
      await scan.older();
      this.#stalled.delete(scan);
    } catch (error) {
      const rest = error instanceof Refused ? REST_MS.refused : REST_MS.failed;
      this.#stalled.set(scan, { problem: messageOf(error), until: performance.now() + rest });
    }
  }

  #note(logs: unknown[]): void {
    for (const { args, blockNumber } of parseEventLogs({ ...EVENT, logs: logs as RpcLog[] })) {
      const block = typeof blockNumber === 'bigint' ? blockNumber : quantity(blockNumber);
      this.#opened.set(args.id, { block, maxDuration: args.maxDuration });
    }
  }

  async #leases(now: number): Promise<PastLease[]> {
    const changing = await this.#chain.leases([...this.#opened.keys()].filter((id) => !this.#final.has(id)));
    const leases = [...this.#final.values(), ...changing];
    for (const lease of changing) {
      if (lease.state === 'ended' && lease.paidUntil < now - FINAL_SECONDS) this.#final.set(lease.id, lease);
    }
    const opening = ({ id }: Lease) => this.#opened.get(id)!;
    return leases
      .filter(({ state }) => state !== 'none')
      .sort((a, b) => Number(opening(b).block - opening(a).block) || a.id.localeCompare(b.id))
      .map((lease) => {
        // The longest life counts from the activation. Without one, `maxEnd` is 0.
        const { maxDuration } = opening(lease);
        return { ...lease, startedAt: lease.maxEnd && maxDuration ? lease.maxEnd - maxDuration : undefined };
      });
  }
}
