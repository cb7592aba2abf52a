// Downloads a peer's offer feed (docs/reference/protocols.md). Nothing in it is trusted.

import { exchange, hostOf, parseJson } from './http';
import { field } from './text';
import { MAX_ENVELOPE_BYTES } from './wire';

const MAX_OFFERS = 2_000;
/** Each envelope in hexadecimal, with room for JSON's punctuation. */
const MAX_BYTES = MAX_OFFERS * (2 * MAX_ENVELOPE_BYTES + 16);

export interface Feed {
  envelopes: string[];
  /** How many offers the peer says that it has. */
  total: number;
}

export async function fetchFeed(feed: string): Promise<Feed> {
  const url = new URL(feed);
  url.pathname = `${url.pathname.replace(/\/$/, '')}/offers`;
  const { status, text } = await exchange(url.href, MAX_BYTES);
  if (status !== 200) throw new Error(`${hostOf(feed)} has answered with HTTP ${status}`);
  const answer = parseJson(text);
  const envelopes = field(answer, 'offers');
  const total = field(answer, 'total');
  const isList = Array.isArray(envelopes) && envelopes.length <= MAX_OFFERS && envelopes.every((one) => typeof one === 'string');
  if (!isList || !Number.isSafeInteger(total)) throw new Error(`${hostOf(feed)} has not answered with a list of up to ${MAX_OFFERS} offers`);
  return { envelopes, total: total as number };
}
