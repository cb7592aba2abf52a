// Sends a browser wallet's transactions to the Market and its token. Checks go through the wallet's own endpoint,
// which the network file does not choose.

import { type Address, type Hex, decodeErrorResult, encodeFunctionData, getAddress, isAddress, isHex, toHex } from 'viem';

import { marketAbi, tokenAbi } from './abi';
import { Chain } from './chain';
import type { Network } from './network';
import { type Requester, quantity } from './rpc';
import { field, quoted } from './text';

const RECEIPT_POLL_MS = 1_000;
/** A transaction that the wallet has replaced never gets a receipt. */
const RECEIPT_MINUTES = 10;
/** The error code of EIP-1193 for a request that the user has declined. */
const DECLINED = 4_001;
/** How deep wallets nest the data of a revert in their errors. */
const MAX_NESTING = 4;

const REFUSALS = {
  InsufficientFree: 'Your free balance in the Market does not cover this. Deposit first, or choose less.',
  WrongState: 'The lease has changed in the meantime. Close this dialog to see its state.',
  NotBuyer: 'Only the lease’s buyer can do this. Connect its account.',
  LeaseOver: 'The lease’s funds have run out, so it cannot be extended. Rent a new machine.',
  TopUpTooLong: 'The provider does not allow the lease to last that long. Choose less time.',
  AbortEarly: 'The provider still has time to start the machine. Try again after its deadline.',
  FinishEarly: 'The lease cannot be finished yet. Try again later.',
};

/** The Market's error within a wallet's, in words. */
function refusalIn(error: unknown, depth = 0): string | undefined {
  if (isHex(error)) {
    try {
      return REFUSALS[decodeErrorResult({ abi: marketAbi, data: error }).errorName];
    } catch {
      return undefined;
    }
  }
  if (!error || depth === MAX_NESTING) return undefined;
  return ['data', 'originalError', 'error', 'cause'].map((name) => refusalIn(field(error, name), depth + 1)).find(Boolean);
}

/** A wallet whose errors are sentences for people. */
const explaining = (wallet: Requester): Requester => ({
  request: (call) =>
    wallet.request(call).catch((error: unknown) => {
      if (field(error, 'code') === DECLINED) throw new Error('You have declined the request in your wallet.');
      throw new Error(refusalIn(error) ?? `Your wallet reports: ${quoted(field(error, 'message'))}`);
    }),
});

const chainIdOf = async (wallet: Requester) => quantity(await wallet.request({ method: 'eth_chainId' }));

export class Signer {
  readonly address: Address;
  readonly #chain: Chain;

  private constructor(address: Address, chain: Chain) {
    this.address = address;
    this.#chain = chain;
  }

  /** Asks the wallet for its account and for the market's chain, and checks the contracts as the wallet sees them. */
  static async connect(provider: Requester, network: Network): Promise<Signer> {
    const wallet = explaining(provider);
    const address = field(await wallet.request({ method: 'eth_requestAccounts' }), '0');
    if (typeof address !== 'string' || !isAddress(address, { strict: false })) throw new Error('Your wallet has shown no account. Unlock it, and try again.');
    if ((await chainIdOf(wallet)) !== network.chainId) {
      // A wallet that declines, or lacks the chain, fails the check below, which names the remedy.
      await wallet.request({ method: 'wallet_switchEthereumChain', params: [{ chainId: toHex(network.chainId) }] }).catch(() => undefined);
    }
    const signer = new Signer(getAddress(address), new Chain(network, wallet));
    await signer.#requireChain();
    await signer.#chain.verify();
    return signer;
  }

  /** Moves base units into the Market, which is allowed to take this amount and no more. Each method returns its last transaction. */
  async deposit(base: bigint): Promise<Hex> {
    const { market, token, unit } = this.#chain.network;
    const coins = base / unit;
    const approve = (value: bigint) => this.#send(token, encodeFunctionData({ abi: tokenAbi, functionName: 'approve', args: [market, value] }));
    await this.#requireChain();
    const allowed = await this.#chain.allowance(this.address);
    if (allowed < coins) {
      // Some tokens, such as USDT, change an allowance only from zero.
      if (allowed) await approve(0n);
      await approve(coins);
    }
    return this.#send(market, encodeFunctionData({ abi: marketAbi, functionName: 'deposit', args: [coins] }));
  }

  withdraw(base: bigint): Promise<Hex> {
    return this.#send(this.#chain.network.market, encodeFunctionData({ abi: marketAbi, functionName: 'withdraw', args: [base] }));
  }

  topUp(lease: Hex, seconds: number): Promise<Hex> {
    return this.#send(this.#chain.network.market, encodeFunctionData({ abi: marketAbi, functionName: 'topUp', args: [lease, seconds] }));
  }

  end(lease: Hex, functionName: 'close' | 'abort' | 'finish'): Promise<Hex> {
    return this.#send(this.#chain.network.market, encodeFunctionData({ abi: marketAbi, functionName, args: [lease] }));
  }

  async #requireChain(): Promise<void> {
    const { rpc, network } = this.#chain;
    const chainId = await chainIdOf(rpc);
    if (chainId !== network.chainId) {
      throw new Error(`Your wallet is on chain ${chainId}, and this market on chain ${network.chainId}. Add or select that chain in the wallet.`);
    }
  }

  /** Simulates a call, sends it, and waits until it is mined. */
  async #send(to: Address, data: Hex): Promise<Hex> {
    const { rpc: wallet, network } = this.#chain;
    const call = { from: this.address, to, data };
    await this.#requireChain();
    await wallet.request({ method: 'eth_call', params: [call, 'latest'] });
    // With the chain id in it, the wallet refuses the transaction if its user has switched chains since the check.
    const hash = await wallet.request({ method: 'eth_sendTransaction', params: [{ ...call, chainId: toHex(network.chainId) }] });
    if (!isHex(hash) || hash.length !== 66) throw new Error('Your wallet has returned no transaction. Look at its activity before you try again.');
    for (const end = Date.now() + RECEIPT_MINUTES * 60_000; Date.now() < end; ) {
      // The transaction is under way, so a failed poll must not look like a failed payment.
      const receipt = await wallet.request({ method: 'eth_getTransactionReceipt', params: [hash] }).catch(() => undefined);
      if (receipt && quantity(field(receipt, 'status')) === 1n) return hash;
      if (receipt) throw new Error(`The transaction ${hash} has failed on the chain. Check the balance and the lease, and try again.`);
      await new Promise((done) => setTimeout(done, RECEIPT_POLL_MS));
    }
    throw new Error(`The transaction ${hash} was not mined within ${RECEIPT_MINUTES} minutes. Look at your wallet’s activity before you try again.`);
  }
}
