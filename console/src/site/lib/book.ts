// The live offers: those of the feeds that pass a node's own checks against the chain.

import { type Address, hashTypedData, recoverAddress } from 'viem';

import { orderTypes } from './abi';
import { type Chain, type Domain, domainOf } from './chain';
import { fetchFeed } from './feed';
import { messageOf } from './text';
import { type Offer, type SignedOffer, decodeOffer } from './wire';

/** An hour, and the slack that nodes allow. */
const MAX_AHEAD_SECONDS = 3_630;
/** Half the order of secp256k1: a signature's `s` is at most this (EIP-2). */
const MAX_S = 0x7fffffffffffffffffffffffffffffff5d576e7357a4501ddfe92f46681b20a0n;
/** How long signatures are checked before the page may draw again. */
const SLICE_MS = 40;

export type Flaw = 'malformed' | 'forged' | 'unapproved' | 'replaced' | 'expired' | 'early' | 'withdrawn' | 'unfunded';

export interface Verified {
  /** The cheapest first. */
  offers: Offer[];
  dropped: Partial<Record<Flaw, number>>;
}

export interface Listing extends Verified {
  /** The most offers that a feed says it has left out. */
  omitted: number;
  /** Why feeds were not read. */
  problems: string[];
}

async function isAuthentic({ offer, signature, operator }: SignedOffer, domain: Domain): Promise<boolean> {
  if (!/1[bc]$/.test(signature) || BigInt(`0x${signature.slice(66, 130)}`) > MAX_S) return false;
  const hash = hashTypedData({ domain, types: orderTypes, primaryType: 'Offer', message: offer });
  return (await recoverAddress({ hash, signature }).catch(() => undefined)) === (operator ?? offer.provider);
}

/** Lets the browser handle input. Unlike a timer, a message is not delayed in a background tab. */
const pause = () =>
  new Promise<void>((done) => {
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = () => {
      port1.close();
      done();
    };
    port2.postMessage(null);
  });

export const seriesOf = ({ provider, series }: Offer): string => `${provider}/${series}`;

export class Book {
  readonly #chain: Chain;
  /** The envelopes of the last pass. Recovering a signer takes milliseconds, and most envelopes come again. */
  #opened = new Map<string, SignedOffer | 'malformed' | 'forged'>();

  constructor(chain: Chain) {
    this.#chain = chain;
  }

  /** Merges all feeds, so that one honest feed is enough to show an offer or its newer version. */
  async read(): Promise<Listing> {
    const answers = await Promise.allSettled(this.#chain.network.offerFeeds.map(fetchFeed));
    const feeds = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []));
    return {
      ...(await this.verify(feeds.flatMap(({ envelopes }) => envelopes))),
      omitted: Math.max(0, ...feeds.map(({ total, envelopes }) => total - envelopes.length)),
      problems: answers.flatMap((answer) => (answer.status === 'rejected' ? [messageOf(answer.reason)] : [])),
    };
  }

  async verify(envelopes: string[]): Promise<Verified> {
    const dropped: Verified['dropped'] = {};
    const drop = (flaw: Flaw) => {
      dropped[flaw] = (dropped[flaw] ?? 0) + 1;
      return [];
    };
    const authentic = (await this.#open(envelopes)).flatMap((one) => (typeof one === 'string' ? drop(one) : [one]));
    const isApproved = await this.#approvals(authentic);
    const approved = authentic.flatMap((one) => (isApproved(one) ? [one.offer] : drop('unapproved')));

    // Before the check of expiry: a newer version replaces the older ones even once it has expired.
    const newest = new Map<string, Offer>();
    for (const offer of approved) {
      const known = newest.get(seriesOf(offer));
      if (known) drop('replaced');
      if (!known || offer.seq > known.seq) newest.set(seriesOf(offer), offer);
    }

    const { time } = await this.#chain.block();
    // The newest block of an idle chain is old, and must not make fresh offers look early.
    const latest = Math.max(time, Date.now() / 1000) + MAX_AHEAD_SECONDS;
    const accounts = await this.#chain.accounts([...newest.values()].map(({ provider }) => provider));
    const offers = [...newest.values()].flatMap((offer) => {
      if (offer.validUntil < time) return drop('expired');
      if (offer.validUntil > latest) return drop('early');
      if (!offer.units) return drop('withdrawn');
      const bond = offer.pricePerSecond * BigInt(offer.bondSeconds);
      return accounts.get(offer.provider)!.free < bond ? drop('unfunded') : [offer];
    });
    return { offers: offers.sort((a, b) => Number(a.pricePerSecond - b.pricePerSecond) || seriesOf(a).localeCompare(seriesOf(b))), dropped };
  }

  async #open(envelopes: string[]): Promise<(SignedOffer | Flaw)[]> {
    const domain = domainOf(this.#chain.network);
    const opened = new Map<string, SignedOffer | 'malformed' | 'forged'>();
    let pausedAt = performance.now();
    for (const envelope of new Set(envelopes)) {
      let verdict = this.#opened.get(envelope);
      if (!verdict) {
        verdict = decodeOffer(envelope) ?? 'malformed';
        if (typeof verdict === 'object' && !(await isAuthentic(verdict, domain))) verdict = 'forged';
      }
      opened.set(envelope, verdict);
      if (performance.now() - pausedAt > SLICE_MS) {
        await pause();
        pausedAt = performance.now();
      }
    }
    this.#opened = opened;
    return [...opened.values()];
  }

  /** Asks the Market about each operator once. */
  async #approvals(signed: SignedOffer[]): Promise<(one: SignedOffer) => boolean> {
    const pairs = new Map<string, [Address, Address]>();
    for (const { offer, operator } of signed) {
      if (operator) pairs.set(offer.provider + operator, [offer.provider, operator]);
    }
    const answers = await this.#chain.areOperators([...pairs.values()]);
    const approved = new Set([...pairs.keys()].filter((_, at) => answers[at]));
    return ({ offer, operator }) => !operator || approved.has(offer.provider + operator);
  }
}
