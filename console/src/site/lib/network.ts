// Reads and verifies a network file, as node/cli/src/offline/network_file.rs writes it.

import { type Address, type Hex, getAddress } from 'viem';

import { exchange, hostOf, isHttpUrl } from './http';
import { isSignedBy } from './publisher';
import { field, isDeceptive, messageOf, quoted } from './text';

export const MAX_FILE_BYTES = 65_536;
const MAX_ENTRIES = 16;
const CONTEXT = 'sublet network 1\0';

/** What the site uses of a verified file. */
export interface Network {
  /** The file itself. */
  text: string;
  publisher: string;
  name: string;
  rpcUrls: string[];
  offerFeeds: string[];
  faucet?: string;
  explorer?: string;
  /** The CID of the console that the publisher recommends. */
  console?: string;
  chainId: bigint;
  market: Address;
  token: Address;
  codeHashes: { market: Hex; token: Hex };
  salt: Hex;
  symbol: string;
  /** Base units in the token's smallest coin. */
  unit: bigint;
  /** The first block that can have events. */
  block: bigint;
  /** The Market's constants, in seconds. */
  hold: number;
  notice: number;
}

/** Source text access of ECMAScript 2026, which TypeScript's library does not describe. */
const exactJson = JSON as unknown as {
  parse(text: string, reviver: (key: string, value: unknown, context?: { source: string }) => unknown): unknown;
  rawJSON(text: string): unknown;
};

/** Keeps numbers as they were signed, even those above 2⁵³ or written like `1.0`. */
const parseExactly = (text: string): unknown =>
  exactJson.parse(text, (_, value, context) => {
    if (typeof value !== 'number') return value;
    if (context) return exactJson.rawJSON(context.source);
    if (!Number.isSafeInteger(value)) throw new RangeError('this browser has no source text access');
    return value;
  });

const matches = (pattern: RegExp) => (value: unknown): value is string => typeof value === 'string' && pattern.test(value);
const isHex = (bytes: number) => matches(new RegExp(`^0x[0-9a-f]{${bytes * 2}}$`)) as (value: unknown) => value is Hex;
const isUrls = (value: unknown): value is string[] => Array.isArray(value) && value.length <= MAX_ENTRIES && value.every(isHttpUrl);
const isSymbol = (value: unknown): value is string => matches(/^(?![\d.])[^\s/"]{1,16}$/u)(value) && !isDeceptive(value);

/** Checks the values of a `network` object whose signature is valid. */
function checked(network: unknown): Omit<Network, 'text' | 'publisher'> {
  const at = (path: string) => path.split('.').reduce(field, network);
  const wrong = (path: string) => new Error(`The network file’s ${path} is missing or invalid. Ask its publisher for a corrected file.`);
  function take<T>(path: string, isValid: (value: unknown) => value is T): T {
    const value = at(path);
    if (!isValid(value)) throw wrong(path);
    return value;
  }
  const optional = <T>(path: string, isValid: (value: unknown) => value is T) => (at(path) === undefined ? undefined : take(path, isValid));
  function integer(path: string, maximum: bigint): bigint {
    const digits = JSON.stringify(at(path)) ?? '';
    if (!/^\d+$/.test(digits) || BigInt(digits) > maximum) throw wrong(path);
    return BigInt(digits);
  }

  const rpcUrls = take('rpc_urls', isUrls);
  if (!rpcUrls.length) throw wrong('rpc_urls');
  const found = {
    name: take('name', matches(/^[a-z0-9-]{1,64}$/)),
    rpcUrls,
    offerFeeds: optional('offer_feeds', isUrls) ?? [],
    faucet: optional('faucet', isHttpUrl),
    explorer: optional('explorer', isHttpUrl),
    console: optional('console', matches(/^[A-Za-z0-9]{1,128}$/)),
    chainId: integer('deployment.chain_id', 2n ** 64n - 1n),
    market: getAddress(take('deployment.market', isHex(20))),
    token: getAddress(take('deployment.token', isHex(20))),
    codeHashes: { market: take('deployment.code_hashes.market', isHex(32)), token: take('deployment.code_hashes.token', isHex(32)) },
    salt: take('deployment.salt', isHex(32)),
    symbol: take('deployment.symbol', isSymbol),
    unit: 10n ** (18n - integer('deployment.decimals', 18n)),
    block: integer('deployment.block', 2n ** 64n - 1n),
    hold: Number(integer('deployment.params.hold', 3600n)),
    notice: Number(integer('deployment.params.notice', 600n)),
  };
  if (at('deployment.params.reject_bps') === undefined) {
    throw new Error('This market has version 1 of the Market contract, which this page cannot read. Use `sublet up` with the file instead.');
  }
  return found;
}

/** Verifies a file. `wanted` is the peer id that must have signed it, where that is known. */
export async function readNetwork(given: string, wanted?: string): Promise<Network> {
  const text = given.trim();
  const noFile = (why: string) => new Error(`This is not a network file: ${why}. Use the file that \`sublet network create\` has written.`);
  const encoder = new TextEncoder();
  if (encoder.encode(text).length > MAX_FILE_BYTES) throw noFile(`it has more than ${MAX_FILE_BYTES} bytes`);
  let file: unknown;
  try {
    file = parseExactly(text);
  } catch (error) {
    throw noFile(error instanceof SyntaxError ? 'it is not JSON' : 'this browser cannot read its numbers');
  }
  const network = field(file, 'network');
  const publisher = field(file, 'publisher');
  const signature = field(file, 'signature');
  if (!network || typeof publisher !== 'string' || typeof signature !== 'string') throw noFile('it needs a network, a publisher and a signature');

  // The node signs compact JSON with the fields in the file's order. So fields of later releases are covered without being known here.
  if (!(await isSignedBy(publisher, encoder.encode(CONTEXT + JSON.stringify(network)), signature))) {
    throw new Error(`This network file is not what ${quoted(publisher)} has signed. Get a new copy from its publisher.`);
  }
  if (wanted && wanted !== publisher) {
    throw new Error(`This network file is signed by ${publisher}, not by ${quoted(wanted)}. Get it from the publisher that you trust.`);
  }
  return { text, publisher, ...checked(network) };
}

/** Downloads and verifies the file that a link names. The link may be relative to `base`. */
export async function fetchNetwork(link: string, base: string, wanted?: string): Promise<Network> {
  const url = URL.canParse(link, base) ? new URL(link, base).href : '';
  const remedy = 'Download the file, and choose it here.';
  if (!isHttpUrl(url)) throw new Error(`The link’s network file, ${quoted(link)}, has no HTTP URL. ${remedy}`);
  const { status, text } = await exchange(url, MAX_FILE_BYTES).catch((error: unknown) => {
    throw new Error(`The link’s network file was not loaded, because ${messageOf(error)}. ${remedy}`);
  });
  if (status !== 200) throw new Error(`${hostOf(url)} has answered the request for the network file with HTTP ${status}. Check the link.`);
  return readNetwork(text, wanted);
}
