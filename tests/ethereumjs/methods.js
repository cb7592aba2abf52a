// The JSON-RPC methods that a node calls. Integers are returned as `bigint`, and the server writes them as quantities.
import { bytesToHex, createAddressFromString, hexToBytes } from '@ethereumjs/util';
import { BASE_FEE, CHAIN_ID, Refusal } from './chain.js';

const TIP = BASE_FEE / 10n;

const sumOfGas = (mined) => mined.reduce((sum, { result }) => sum + result.totalGasSpent, 0n);

function blockJson({ header, hash, mined }, isFull) {
  const transactions = mined.map((entry) => (isFull ? transactionJson(entry) : entry.hash));
  return { ...header.toJSON(), ...renamed(header), hash, gasUsed: sumOfGas(mined), transactions, uncles: [] };
}

/** The header's fields that have another name in JSON-RPC. */
function renamed({ uncleHash, coinbase, transactionsTrie, receiptTrie }) {
  return {
    sha3Uncles: bytesToHex(uncleHash),
    miner: coinbase.toString(),
    transactionsRoot: bytesToHex(transactionsTrie),
    receiptsRoot: bytesToHex(receiptTrie),
  };
}

function place({ block, index }) {
  if (!block) return { blockHash: null, blockNumber: null, transactionIndex: null };
  return { blockHash: block.hash, blockNumber: block.header.number, transactionIndex: BigInt(index) };
}

function transactionJson(entry) {
  const { gasLimit, data, ...fields } = entry.tx.toJSON();
  return { ...fields, ...place(entry), hash: entry.hash, from: entry.from.toString(), gas: gasLimit, input: data };
}

function logsOf(block) {
  const logs = block.mined.flatMap((entry) =>
    entry.result.receipt.logs.map(([address, topics, data]) => ({
      ...place(entry),
      transactionHash: entry.hash,
      address: bytesToHex(address),
      topics: topics.map(bytesToHex),
      data: bytesToHex(data),
      removed: false,
    })),
  );
  return logs.map((log, index) => ({ ...log, logIndex: BigInt(index) }));
}

function receiptJson(entry) {
  const { tx, hash, from, block, index, result } = entry;
  return {
    ...place(entry),
    transactionHash: hash,
    type: BigInt(tx.type),
    from: from.toString(),
    to: tx.to?.toString() ?? null,
    contractAddress: result.createdAddress?.toString() ?? null,
    status: BigInt(result.receipt.status),
    gasUsed: result.totalGasSpent,
    cumulativeGasUsed: sumOfGas(block.mined.slice(0, index + 1)),
    effectiveGasPrice: result.amountSpent / result.totalGasSpent,
    logs: logsOf(block).filter((log) => log.transactionHash === hash),
    logsBloom: bytesToHex(result.bloom.bitvector),
  };
}

/** Whether a filter's entry, which is nothing, a value or a list of values, admits `value`. */
function admits(wanted, value) {
  const values = [wanted ?? []].flat();
  return values.length === 0 || values.some((one) => one.toLowerCase() === value);
}

export function methods(chain) {
  const find = (tag = 'latest') => {
    if (tag.blockHash) return chain.blocks.find(({ hash }) => hash === tag.blockHash);
    if (tag === 'earliest') return chain.blocks[0];
    return tag.startsWith('0x') ? chain.blocks[Number(tag)] : chain.head;
  };
  const block = (tag) => {
    const found = find(tag);
    if (!found) throw new Refusal('header not found');
    return found;
  };
  const unlessPending = (tag) => (tag === 'pending' ? undefined : block(tag));
  const account = async (address, tag) => (await chain.stateAt(block(tag))).getAccount(createAddressFromString(address));

  return {
    web3_clientVersion: () => 'EthereumJS',
    eth_chainId: () => BigInt(CHAIN_ID),
    eth_blockNumber: () => chain.head.header.number,
    eth_gasPrice: () => BASE_FEE + TIP,
    eth_maxPriorityFeePerGas: () => TIP,
    eth_getBlockByNumber: (tag, isFull) => (find(tag) ? blockJson(find(tag), isFull) : null),
    eth_getBalance: async (address, tag) => (await account(address, tag))?.balance ?? 0n,
    eth_getCode: async (address, tag) =>
      bytesToHex(await (await chain.stateAt(block(tag))).getCode(createAddressFromString(address))),
    eth_getTransactionCount: async (address, tag) =>
      tag === 'pending' ? chain.pendingNonce(createAddressFromString(address)) : ((await account(address, tag))?.nonce ?? 0n),
    eth_call: async (request, tag, overrides) =>
      bytesToHex((await chain.call(request, unlessPending(tag), overrides)).execResult.returnValue),
    eth_estimateGas: (request, tag, overrides) => chain.estimate(request, unlessPending(tag), overrides),
    eth_sendRawTransaction: (raw) => chain.submit(hexToBytes(raw)),
    eth_getTransactionByHash: (hash) => (chain.transactions.has(hash) ? transactionJson(chain.transactions.get(hash)) : null),
    eth_getTransactionReceipt: (hash) => (chain.transactions.get(hash)?.block ? receiptJson(chain.transactions.get(hash)) : null),
    eth_getLogs: ({ blockHash, fromBlock, toBlock, address, topics }) => {
      const [first, last] = (blockHash ? [{ blockHash }, { blockHash }] : [fromBlock, toBlock]).map(block);
      const logs = chain.blocks.slice(Number(first.header.number), Number(last.header.number) + 1).flatMap(logsOf);
      const hasTopics = (log) => (topics ?? []).every((wanted, index) => admits(wanted, log.topics[index]));
      return logs.filter((log) => admits(address, log.address) && hasTopics(log));
    },
    hardhat_setBalance: async (address, wei) => {
      await chain.setBalance(createAddressFromString(address), BigInt(wei));
      return true;
    },
  };
}
