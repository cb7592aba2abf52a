// Reads a market's contracts, through the file's endpoints or through a wallet.

import {
  type Abi,
  type Address,
  type ContractFunctionArgs,
  type ContractFunctionName,
  type DecodeFunctionResultReturnType,
  type Hex,
  decodeFunctionResult,
  encodeFunctionData,
  hashDomain,
  isHex,
  keccak256,
  toHex,
} from 'viem';

import { REASONS, STATES, marketAbi, orderTypes, tokenAbi } from './abi';
import { Unreachable } from './http';
import type { Network } from './network';
import { type Requester, Rpc, quantity } from './rpc';
import { field } from './text';

/** Accounts, leases or operators in one call. */
const AT_ONCE = 200;
/** Private markets draw their chain ids from here on (node/embedded/src/charter.rs). */
const FIRST_PRIVATE_CHAIN_ID = 1n << 48n;

export interface Block {
  number: bigint;
  /** Unix seconds. */
  time: number;
}

/** The Market's `LeaseView`, whose fields IMarket.sol explains. */
export interface Lease {
  id: Hex;
  state: (typeof STATES)[number];
  reason: (typeof REASONS)[number];
  buyer: Address;
  provider: Address;
  rate: bigint;
  maxEnd: number;
  paidUntil: number;
  fundedUntil: number;
  bondSeconds: number;
  activateBy: number;
  duration: number;
}

export interface Domain {
  name: string;
  version: string;
  chainId: bigint;
  verifyingContract: Address;
  salt: Hex;
}

/** The EIP-712 domain that orders are signed for. */
export const domainOf = ({ chainId, market, salt }: Network): Domain => ({ name: 'Sublet', version: '1', chainId, verifyingContract: market, salt });

async function inChunks<T, R>(items: T[], read: (chunk: T[]) => Promise<readonly R[]>): Promise<R[]> {
  const results: R[] = [];
  for (let at = 0; at < items.length; at += AT_ONCE) {
    const chunk = items.slice(at, at + AT_ONCE);
    const found = await read(chunk);
    if (found.length !== chunk.length) throw new Error('the chain’s endpoint has answered with a list of the wrong length');
    results.push(...found);
  }
  return results;
}

export class Chain {
  readonly network: Network;
  readonly rpc: Requester;

  constructor(network: Network, rpc: Requester) {
    this.network = network;
    this.rpc = rpc;
  }

  /** Connects to the file's endpoints, and checks that they have its contracts. */
  static async open(network: Network): Promise<Chain> {
    const chain = new Chain(network, new Rpc(network.rpcUrls, network.chainId));
    try {
      await chain.verify();
    } catch (error) {
      if (!(error instanceof Unreachable)) throw error;
      const remedy =
        network.chainId >= FIRST_PRIVATE_CHAIN_ID
          ? 'This looks like a private market. Its chain runs inside its members’ nodes, which a browser usually cannot reach: run `sublet console` on a member’s node.'
          : 'Try again, or ask the publisher for a file with an endpoint that browsers can use. The chain of a private market usually has none.';
      throw new Error(`The chain cannot be read: ${error.message}. ${remedy}`, { cause: error });
    }
    return chain;
  }

  /** Throws unless the contracts have the file's code, token, decimals and domain. */
  async verify(): Promise<void> {
    const { network } = this;
    const differs = (what: string) => new Error(`${what} on chain ${network.chainId} is not the one in the network file. Do not use this file: get a new one from its publisher.`);
    for (const name of ['market', 'token'] as const) {
      const code = await this.rpc.request({ method: 'eth_getCode', params: [network[name], 'latest'] });
      if (!isHex(code) || keccak256(code) !== network.codeHashes[name]) throw differs(`The code at ${network[name]}`);
    }
    const separator = hashDomain({ domain: domainOf(network), types: orderTypes });
    if ((await this.#read(network.market, marketAbi, 'domainSeparator', [])) !== separator) throw differs('The Market’s signing domain');
    if ((await this.#read(network.market, marketAbi, 'token', [])) !== network.token) throw differs('The Market’s token');
    if ((await this.#read(network.market, marketAbi, 'unit', [])) !== network.unit) throw differs('The token’s number of decimals');
  }

  /** A block, by default the newest. */
  async block(number?: bigint): Promise<Block> {
    const block = await this.rpc.request({ method: 'eth_getBlockByNumber', params: [number === undefined ? 'latest' : toHex(number), false] });
    return { number: quantity(field(block, 'number')), time: Number(quantity(field(block, 'timestamp'))) };
  }

  /** The free balance, in base units, and the points of each account. */
  async accounts(makers: Address[]): Promise<Map<Address, { free: bigint; points: bigint }>> {
    const distinct = [...new Set(makers)];
    const views = await inChunks(distinct, (chunk) => this.#read(this.network.market, marketAbi, 'accounts', [chunk]));
    return new Map(views.map((view, at) => [distinct[at]!, view]));
  }

  async leases(ids: Hex[]): Promise<Lease[]> {
    const views = await inChunks(ids, (chunk) => this.#read(this.network.market, marketAbi, 'leases', [chunk]));
    return views.map((view, at) => ({ ...view, id: ids[at]!, state: STATES[view.state] ?? 'none', reason: REASONS[view.reason] ?? 'none' }));
  }

  /** For each pair of maker and key, whether the maker has approved that operator. */
  async areOperators(pairs: [Address, Address][]): Promise<boolean[]> {
    const view = { abi: marketAbi, functionName: 'isOperator' } as const;
    const calls = pairs.map((args) => encodeFunctionData({ ...view, args }));
    const answers = await inChunks(calls, (chunk) => this.#read(this.network.market, marketAbi, 'multicall', [chunk]));
    return answers.map((data) => decodeFunctionResult({ ...view, data }));
  }

  /** The tokens outside the Market, in base units. */
  async walletBalance(owner: Address): Promise<bigint> {
    return (await this.#read(this.network.token, tokenAbi, 'balanceOf', [owner])) * this.network.unit;
  }

  /** What the Market may take from an account, in the token's own coins. */
  allowance(owner: Address): Promise<bigint> {
    return this.#read(this.network.token, tokenAbi, 'allowance', [owner, this.network.market]);
  }

  async #read<const A extends Abi, N extends ContractFunctionName<A>>(
    to: Address,
    abi: A,
    functionName: N,
    args: ContractFunctionArgs<A, 'view' | 'nonpayable', N>,
  ): Promise<DecodeFunctionResultReturnType<A, N>> {
    const call = { abi: abi as Abi, functionName: functionName as string };
    const data = await this.rpc.request({ method: 'eth_call', params: [{ to, data: encodeFunctionData({ ...call, args: args as unknown[] }) }, 'latest'] });
    try {
      return decodeFunctionResult({ ...call, data: data as Hex }) as DecodeFunctionResultReturnType<A, N>;
    } catch (error) {
      throw new Error(`the chain’s endpoint has answered ${functionName} with invalid data`, { cause: error });
    }
  }
}
