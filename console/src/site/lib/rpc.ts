// JSON-RPC over the endpoints of a network file, with failover. viem's clients are not used: they take chain ids as
// floating-point numbers, and follow a contract's redirections to other servers (ERC-3668).

import { Unreachable, exchange, hostOf, parseJson } from './http';
import { field, quoted } from './text';

const MAX_ANSWER_BYTES = 32 * 1024 * 1024;
/** How long an endpoint that has failed is left out, while there are others. */
const REST_MS = 30_000;
const RATE_LIMITED = /rate.?limit|too many requests|per second/i;

/** Whatever answers JSON-RPC: the file's endpoints, or a wallet (EIP-1193). */
export interface Requester {
  request(call: { method: string; params?: unknown[] }): Promise<unknown>;
}

/** An endpoint has understood a request, and does not serve it. */
export class Refused extends Error {}

/** A quantity of an answer. */
export function quantity(value: unknown): bigint {
  if (typeof value !== 'string' || !/^0x[0-9a-f]{1,64}$/i.test(value)) throw new Error('the chain’s endpoint has answered with an invalid number');
  return BigInt(value);
}

async function ask(url: string, method: string, params: unknown[]): Promise<unknown> {
  const { status, text } = await exchange(url, MAX_ANSWER_BYTES, { jsonrpc: '2.0', id: 1, method, params });
  const answer = parseJson(text);
  const error = field(answer, 'error');
  const said = error ? quoted(field(error, 'message')) : `HTTP ${status}`;
  if (status === 429 || RATE_LIMITED.test(said)) throw new Unreachable(`${hostOf(url)} limits the rate of requests`);
  if (error || status === 400 || status === 413) throw new Refused(`${hostOf(url)} refuses ${method}: ${said}`);
  const result = field(answer, 'result');
  if (result === undefined) throw new Unreachable(`${hostOf(url)} does not answer in JSON-RPC (${said})`);
  return result;
}

interface Endpoint {
  url: string;
  isChecked: boolean;
  failedAt: number;
}

export class Rpc implements Requester {
  /** The one that answered last comes first. */
  #endpoints: Endpoint[];
  readonly #chainId: bigint;

  constructor(urls: string[], chainId: bigint) {
    this.#endpoints = urls.map((url) => ({ url, isChecked: false, failedAt: -Infinity }));
    this.#chainId = chainId;
  }

  /** The first answer of an endpoint of the right chain. Throws `Refused` if one has refused, and otherwise `Unreachable`. */
  async request({ method, params = [] }: { method: string; params?: unknown[] }): Promise<unknown> {
    const rested = this.#endpoints.filter(({ failedAt }) => performance.now() - failedAt > REST_MS);
    const errors: Error[] = [];
    for (const endpoint of rested.length ? rested : this.#endpoints) {
      try {
        if (!endpoint.isChecked) await this.#check(endpoint);
        const result = await ask(endpoint.url, method, params);
        endpoint.failedAt = -Infinity;
        this.#endpoints = [endpoint, ...this.#endpoints.filter((other) => other !== endpoint)];
        return result;
      } catch (error) {
        if (!(error instanceof Refused)) endpoint.failedAt = performance.now();
        errors.push(error as Error);
      }
    }
    throw errors.find((error) => error instanceof Refused) ?? new Unreachable(errors.map(({ message }) => message).join('; '));
  }

  async #check(endpoint: Endpoint): Promise<void> {
    const chainId = quantity(await ask(endpoint.url, 'eth_chainId', []));
    if (chainId !== this.#chainId) throw new Unreachable(`${hostOf(endpoint.url)} serves chain ${chainId}, not chain ${this.#chainId}`);
    endpoint.isChecked = true;
  }
}
