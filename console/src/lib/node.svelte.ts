// What the console knows of the node: read once, then kept up to date by the node's events.

import { Refusal, get } from './api';
import { follow } from './events';
import { parseAmount } from './format';
import type { Bid, HeldVoucher, Lease, NodeEvent, Offer, PriceFeedInfo, Status, VoucherInfo, Wallet } from './types';

/** How the node and this page stand: `locked` without a session, `waiting` while the node waits for its chain. */
type Link = 'starting' | 'up' | 'waiting' | 'down' | 'locked';

const RETRY_MS = 1_500;
/** The book of a busy market changes all the time. */
const OFFERS_MS = 2_000;
/** A lease's events come in bursts. */
const DETAILS_MS = 500;
/** The node reads the price feed this often, and has no event for it. A voucher's daily limit refills without one too. */
const UNANNOUNCED_MS = 30_000;

class Node {
  link = $state<Link>('starting');
  /** Why, where the node said so. */
  reason = $state('');
  status = $state.raw<Status | undefined>();
  wallet = $state.raw<Wallet | undefined>();
  /** The voucher that this node spends in place of money of its own. */
  voucher = $state.raw<VoucherInfo | undefined>();
  /** The price of a token in 10⁻¹⁸ US dollars, while the feed has a usable one. */
  dollarRate = $state<bigint | undefined>();
  offers = $state.raw<Offer[] | undefined>();
  bids = $state.raw<Bid[]>([]);
  leases = $state.raw<Lease[]>([]);
  trouble = $state<string | null>(null);
  /** Chain time, running on by this host's clock. */
  now = $state(Math.floor(Date.now() / 1000));

  #ahead = 0;
  #last = '';
  #offersDue: ReturnType<typeof setTimeout> | undefined;
  #detailsDue: ReturnType<typeof setTimeout> | undefined;
  /** Leases whose end has changed their net earnings since those were read. */
  readonly #ended = new Set<string>();

  constructor() {
    setInterval(() => (this.now = Math.floor(Date.now() / 1000 + this.#ahead)), 1_000);
    setInterval(() => {
      if (this.link !== 'up' || document.hidden) return;
      void this.#readDollarRate();
      if (this.voucher) void this.#readVoucher();
    }, UNANNOUNCED_MS);
  }

  /** Follows the node for as long as the page is open. */
  async run(): Promise<never> {
    for (;;) {
      try {
        await this.read();
        this.link = 'up';
        await follow(this.#last, (event) => this.#take(event), new AbortController().signal);
      } catch (error) {
        this.#lost(error);
      }
      await new Promise((done) => setTimeout(done, RETRY_MS));
    }
  }

  #lost(error: unknown): void {
    if (!(error instanceof Refusal)) {
      this.link = 'down';
    } else if (error.status === 401) {
      this.link = 'locked';
    } else if (error.code === 'chain') {
      [this.link, this.reason] = ['waiting', error.message];
    } else {
      [this.link, this.reason] = ['down', error.message];
    }
  }

  async read(): Promise<void> {
    const status = await get<Status>('/v1/status');
    this.#ahead = status.chain_time - Date.now() / 1000;
    this.status = status;
    void this.#readDollarRate();
    [this.wallet, this.bids, this.leases, this.offers] = await Promise.all([
      get<Wallet>('/v1/wallet'),
      get<Bid[]>('/v1/bids'),
      get<Lease[]>('/v1/leases'),
      get<Offer[]>('/v1/offers'),
      this.#readVoucher(),
    ]);
  }

  async readWallet(): Promise<void> {
    if (this.voucher) void this.#readVoucher();
    this.wallet = await get<Wallet>('/v1/wallet');
  }

  /** After a failure, the last answer stays. */
  async #readVoucher(): Promise<void> {
    const held = await get<HeldVoucher>('/v1/wallet/voucher').catch(() => undefined);
    if (held) this.voucher = held.voucher ?? undefined;
  }

  async #readDollarRate(): Promise<void> {
    const feed = await get<PriceFeedInfo>('/v1/price-feed').catch(() => undefined);
    this.dollarRate = feed?.problem ? undefined : parseAmount(feed?.usd_per_token ?? '');
  }

  async readOffers(): Promise<void> {
    this.offers = await get<Offer[]>('/v1/offers');
  }

  /** Reads what events leave out of open and newly ended leases. The rest of the answer is dropped: an event may be newer. */
  async readDetails(): Promise<void> {
    const ended = [...this.#ended];
    const answers = await Promise.all([get<Lease[]>('/v1/leases?open=true'), ...ended.map((id) => get<Lease>(`/v1/leases/${id}`))]);
    const read = new Map(answers.flat().map((lease) => [lease.id, lease]));
    for (const id of ended) this.#ended.delete(id);
    this.leases = this.leases.map((lease) => (read.has(lease.id) ? { ...lease, ...details(read.get(lease.id)) } : lease));
  }

  #take(event: NodeEvent): void {
    this.#last = event.id;
    if (event.at) this.#ahead = event.at - Date.now() / 1000;
    const quietly = (work: Promise<void>) => void work.catch(() => undefined);
    switch (event.kind) {
      case 'bid':
        this.bids = put(this.bids, event.data);
        break;
      case 'lease':
        this.leases = put(this.leases, { ...event.data, ...details(this.leases.find(({ id }) => id === event.data.id)) });
        if (event.data.ended && (event.data.role === 'provider' || this.leases.some((one) => one.id === event.data.id && one.resold_as))) {
          this.#ended.add(event.data.id);
        }
        this.#detailsDue ??= setTimeout(() => {
          this.#detailsDue = undefined;
          quietly(this.readDetails());
        }, DETAILS_MS);
        break;
      case 'book':
        this.#offersDue ??= setTimeout(() => {
          this.#offersDue = undefined;
          quietly(this.readOffers());
        }, OFFERS_MS);
        break;
      case 'money':
        quietly(this.readWallet());
        break;
      case 'peers':
        quietly(get<Status>('/v1/status').then((status) => void (this.status = status)));
        break;
      case 'chain':
        this.trouble = event.data.trouble ?? null;
        break;
      case 'reset':
        quietly(this.read());
    }
  }
}

/** The fields of a lease that only its routes report. */
function details(lease: Lease | undefined): Partial<Lease> {
  if (!lease) return {};
  const { size, image, addresses, private_address, provider_name, notice, confidential, reserved, speed, net_earnings, resold_as } = lease;
  return { size, image, addresses, private_address, provider_name, notice, confidential, reserved, speed, net_earnings, resold_as };
}

/** The same list with `one` in its place, or first if it is new. */
function put<T extends { id: string }>(all: T[], one: T): T[] {
  const at = all.findIndex((other) => other.id === one.id);
  return at < 0 ? [one, ...all] : all.with(at, one);
}

export const node = new Node();
