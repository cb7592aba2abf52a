// A chain in memory. EthereumJS runs and meters the transactions; blocks have no state root, and are never reorganised.
import { createBlock } from '@ethereumjs/block';
import { createCustomCommon, Mainnet } from '@ethereumjs/common';
import { SimpleStateManager } from '@ethereumjs/statemanager';
import { createFeeMarket1559Tx, createTxFromRLP } from '@ethereumjs/tx';
import { bytesToHex, createAddressFromString, createZeroAddress, hexToBytes } from '@ethereumjs/util';
import { createVM, runTx } from '@ethereumjs/vm';

export const CHAIN_ID = 31337;
/** Wei per gas. It does not follow the blocks' use. */
export const BASE_FEE = 1_000_000_000n;
/** The most gas of a transaction under EIP-7825. With EIP-8037 it no longer counts the gas for new state. */
const TRANSACTION_CAP = 2n ** 24n;

/** A JSON-RPC error. */
export class Refusal extends Error {
  constructor(message, code = -32000, data = undefined) {
    super(message);
    Object.assign(this, { code, data });
  }
}

/** Its methods share one virtual machine, so call them one at a time. */
export class Chain {
  /** `{ header, hash, state, mined }` by height. */
  blocks = [];
  /** `{ tx, hash, from }` by hash; a mined one also has `block`, `index` and `result`. */
  transactions = new Map();
  /** Those that wait, in the order of their arrival. */
  pool = [];
  #vm;
  #gasLimit;

  static async create({ hardfork, gasLimit }) {
    const chain = new Chain();
    const common = createCustomCommon({ chainId: CHAIN_ID }, Mainnet, { hardfork });
    const blockchain = { getBlock: async (number) => ({ hash: () => hexToBytes(chain.blocks[Number(number)].hash) }) };
    chain.#vm = await createVM({ common, blockchain, stateManager: new SimpleStateManager({ common }) });
    chain.#gasLimit = gasLimit;
    chain.#append(chain.#next(), chain.#save(), []);
    return chain;
  }

  get head() {
    return this.blocks.at(-1);
  }

  /** The state after a block, to read until the next call of a method. */
  async stateAt(block) {
    const manager = this.#vm.stateManager;
    [manager.accountStack, manager.codeStack, manager.storageStack] = block.state.map((map) => [map]);
    // Writes go to a copy.
    await manager.checkpoint();
    return manager;
  }

  async setBalance(address, balance) {
    await (await this.stateAt(this.head)).modifyAccountFields(address, { balance });
    this.head.state = this.#save();
  }

  /** The nonce after the transactions of an account that are mined or wait. */
  async pendingNonce(address) {
    const account = await (await this.stateAt(this.head)).getAccount(address);
    return (account?.nonce ?? 0n) + BigInt(this.pool.filter(({ from }) => from.equals(address)).length);
  }

  /** Takes a signed transaction into the pool, and gives its hash. */
  async submit(raw) {
    const tx = createTxFromRLP(raw, { common: this.#vm.common });
    const [hash, from] = [bytesToHex(tx.hash()), tx.getSenderAddress()];
    if (this.transactions.has(hash)) throw new Refusal('already known');
    if (tx.gasLimit > this.#gasLimit) throw new Refusal('exceeds block gas limit');
    if (tx.nonce !== (await this.pendingNonce(from))) throw new Refusal('the nonce is not the next one');
    const account = await (await this.stateAt(this.head)).getAccount(from);
    if ((account?.balance ?? 0n) < tx.gasLimit * (tx.maxFeePerGas ?? tx.gasPrice) + tx.value) {
      throw new Refusal('insufficient funds for gas * price + value');
    }
    const entry = { tx, hash, from };
    this.transactions.set(hash, entry);
    this.pool.push(entry);
    return hash;
  }

  /** Makes a block of the waiting transactions that fit. One that is invalid by now is dropped. */
  async mine() {
    const block = this.#next();
    const mined = [];
    let gasLeft = this.#gasLimit;
    await this.stateAt(this.head);
    while (this.pool.length > 0 && this.pool[0].tx.gasLimit <= gasLeft) {
      const entry = this.pool.shift();
      try {
        entry.result = await this.#run(entry.tx, block);
        gasLeft -= entry.result.blockGasSpent;
        mined.push(entry);
      } catch (error) {
        console.error(`dropped ${entry.hash}: ${error.message}`);
        this.transactions.delete(entry.hash);
      }
    }
    this.#append(block, mined.length > 0 ? this.#save() : this.head.state, mined);
  }

  /** Runs a call for free on the state after `block`; on that of the next block if there is none. */
  async call(request, block, overrides, gasLimit = this.#maxGas(request)) {
    const { common } = this.#vm;
    const state = await this.stateAt(block ?? this.head);
    for (const [text, { code, balance, stateDiff }] of Object.entries(overrides ?? {})) {
      const address = createAddressFromString(text);
      if (code) await state.putCode(address, hexToBytes(code));
      if (balance) await state.modifyAccountFields(address, { balance: BigInt(balance) });
      for (const [slot, value] of Object.entries(stateDiff ?? {})) {
        await state.putStorage(address, hexToBytes(slot), hexToBytes(value.replace(/^0x(00)*/, '0x')));
      }
    }
    const fields = { to: request.to ?? undefined, value: request.value, data: request.input ?? request.data, gasLimit };
    const tx = createFeeMarket1559Tx(fields, { common, freeze: false });
    tx.getSenderAddress = () => (request.from ? createAddressFromString(request.from) : createZeroAddress());
    const { number, timestamp } = block?.header ?? this.#next().header;
    const header = { number, timestamp, gasLimit: this.#gasLimit, baseFeePerGas: 0n };
    const result = await this.#run(tx, createBlock({ header }, { common }), { skipNonce: true });
    const { exceptionError, returnValue } = result.execResult;
    if (exceptionError?.error === 'revert') throw new Refusal('execution reverted', 3, bytesToHex(returnValue));
    if (exceptionError) throw new Refusal(exceptionError.error);
    return result;
  }

  /** A gas limit with which a call succeeds, at most 2 % above the lowest. */
  async estimate(request, block, overrides) {
    const most = this.#maxGas(request);
    let gas = (await this.call(request, block, overrides, most)).blockGasSpent;
    for (; gas < most; gas += gas / 50n) {
      if (await this.call(request, block, overrides, gas).catch(() => false)) return gas;
    }
    return most;
  }

  #maxGas({ gas }) {
    const { common } = this.#vm;
    const isCapped = common.isActivatedEIP(7825) && !common.isActivatedEIP(8037);
    const limits = [this.#gasLimit, isCapped && TRANSACTION_CAP, gas && BigInt(gas)].filter(Boolean);
    return limits.reduce((least, limit) => (limit < least ? limit : least));
  }

  #run(tx, block, options = {}) {
    return runTx(this.#vm, { tx, block, skipHardForkValidation: true, ...options });
  }

  #save() {
    const { accountStack, codeStack, storageStack } = this.#vm.stateManager;
    return [accountStack, codeStack, storageStack].map((stack) => stack.at(-1));
  }

  #next() {
    const header = {
      number: this.blocks.length,
      parentHash: this.head?.hash,
      timestamp: Math.floor(Date.now() / 1000),
      gasLimit: this.#gasLimit,
      baseFeePerGas: BASE_FEE,
    };
    return createBlock({ header }, { common: this.#vm.common });
  }

  #append({ header }, state, mined) {
    const block = { header, hash: bytesToHex(header.hash()), state, mined };
    mined.forEach((entry, index) => Object.assign(entry, { block, index }));
    this.blocks.push(block);
  }
}
