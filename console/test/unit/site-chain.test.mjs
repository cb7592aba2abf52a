// The site's use of the chain: its ABI, endpoints, the search for logs, and what it makes of leases.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { encodeErrorResult, toHex } from 'viem';

import { marketAbi, tokenAbi } from '../../src/site/lib/abi.ts';
import { actionsOn } from '../../src/site/lib/actions.ts';
import { Chain } from '../../src/site/lib/chain.ts';
import { trackRecord } from '../../src/site/lib/records.ts';
import { Refused, Rpc } from '../../src/site/lib/rpc.ts';
import { Scan } from '../../src/site/lib/scan.ts';
import { Signer } from '../../src/site/lib/signer.ts';
import { serve } from '../site/servers.mjs';

test('the ABI is that of the contracts', () => {
  const shape = ({ type, name, indexed, components }) => [type, name || '', !!indexed, components?.map(shape)];
  const entry = ({ type, name, inputs, outputs }) => JSON.stringify([type, name, inputs.map(shape), outputs?.map(shape)]);
  for (const [abi, contract] of [[marketAbi, 'Market'], [tokenAbi, 'CloudToken']]) {
    const real = JSON.parse(readFileSync(new URL(`../../../contracts/abi/${contract}.json`, import.meta.url))).abi;
    for (const item of abi) assert.equal(entry(item), entry(real.find(({ name }) => name === item.name)));
  }
});

test('endpoints that fail or serve another chain are passed over', async () => {
  const asked = [];
  using server = await serve((body, { url }) => {
    const { method } = JSON.parse(body);
    asked.push(`${url} ${method}`);
    return url === '/busy' ? { status: 429 } : { json: { result: method === 'eth_chainId' ? url.slice(1) : url } };
  });
  const rpc = (...paths) => new Rpc(paths.map((path) => `${server.url}/${path}`), 1n);
  const three = rpc('busy', '0x2', '0x1');
  assert.equal(await three.request({ method: 'a' }), '/0x1');
  await three.request({ method: 'b' });
  assert.deepEqual(asked, ['/busy eth_chainId', '/0x2 eth_chainId', '/0x1 eth_chainId', '/0x1 a', '/0x1 b']);
  await assert.rejects(rpc('busy', '0x2').request({ method: 'a' }), /limits the rate of requests; .* serves chain 2, not chain 1/);
});

test('the unreachable chain of a private market is explained', async () => {
  using server = await serve(() => ({ status: 404 }));
  await assert.rejects(Chain.open({ rpcUrls: [server.url], chainId: 2n ** 48n + 5n }), /looks like a private market.*sublet console/);
});

/** A scan from block 7 on, of a chain with one log in each block. */
function scanning(refusal) {
  const seen = { blocks: new Set(), requests: 0 };
  const request = async ({ params: [{ fromBlock, toBlock }] }) => {
    seen.requests++;
    const error = refusal(Number(fromBlock), Number(toBlock));
    if (error) throw error;
    return Array.from({ length: toBlock - fromBlock + 1 }, (_, at) => Number(fromBlock) + at);
  };
  return { seen, scan: new Scan({ request }, {}, 7n, (logs) => logs.forEach((block) => seen.blocks.add(block))) };
}

async function toTheEnd(scan) {
  while (scan.cutAt !== undefined) await scan.older();
}

test('every block is read under any limit, with few refused requests', async () => {
  for (const limit of [1, 10, 777, Infinity]) {
    const { seen, scan } = scanning((from, to) => to - from >= limit && new Refused());
    await scan.follow(20_000n);
    await scan.older();
    await scan.follow(21_000n);
    await toTheEnd(scan);
    assert.deepEqual([seen.blocks.size, seen.blocks.has(7), seen.blocks.has(21_000)], [20_994, true, true]);
    assert(seen.requests <= 21_000 / limit + 30, `${seen.requests} requests with a limit of ${limit}`);
  }
});

test('a search goes on after an outage, and stops exactly where logs are pruned', async () => {
  let isDown = true;
  const { seen, scan } = scanning((from) => (isDown ? new Error('down') : from < 5_000 && new Refused('pruned')));
  await scan.follow(9_000n);
  await assert.rejects(toTheEnd(scan), /down/);
  isDown = false;
  await assert.rejects(toTheEnd(scan), /pruned/);
  assert.deepEqual([scan.cutAt, seen.blocks.size], [5_000n, 4_001]);
});

test('only time that was paid out counts, as in track_record.rs', () => {
  const lease = (buyer, reason, paid) => ({ buyer, reason, startedAt: paid && 1_000, paidUntil: 1_000 + (paid ?? 0) });
  const sold = [[1, 'none'], [1, 'none', 1], [1, 'closed', 20], [2, 'finished', 300], [2, 'rejected', 4_660], [2, 'rejected', 30], [2, 'provider_closed', 50_600], [2, 'aborted']];
  const record = trackRecord(sold.map((one) => lease(...one)), { hold: 600, notice: 60 });
  assert.deepEqual(record, { leases: 8, buyers: 2, paidSeconds: 54_321, neverStarted: 1, rejected: 2, givenUp: 1 });
});

test('a lease offers only what the Market allows', () => {
  const lease = { buyer: 'b', activateBy: 100, fundedUntil: 500, maxEnd: 900 };
  const at = (now, state, account = 'b', more = {}) => actionsOn({ ...lease, state, ...more }, account, now, 60).join();
  assert.deepEqual([at(100, 'opened'), at(101, 'opened'), at(0, 'ended')], ['', 'abort', '']);
  assert.deepEqual([at(499, 'active'), at(500, 'active'), at(0, 'active', 'b', { maxEnd: 500 })], ['topUp,close', 'close', 'close']);
  assert.deepEqual([at(559, 'active', 'p'), at(560, 'active', 'p')], ['', 'finish']);
});

/** A signer on a market whose token has six decimals. `answers` replace those of its wallet. */
async function signing(t, answers) {
  t.mock.method(Chain.prototype, 'verify', async () => undefined);
  const sent = [];
  const usual = {
    eth_requestAccounts: () => [toHex(1, { size: 20 })],
    eth_chainId: () => '0x1',
    eth_call: () => toHex(0, { size: 32 }),
    eth_sendTransaction: ({ to, data }) => (sent.push([Number(to), BigInt(`0x${data.slice(-64)}`)]), toHex(9, { size: 32 })),
    eth_getTransactionReceipt: () => ({ status: '0x1' }),
  };
  const wallet = { request: async ({ method, params }) => ({ ...usual, ...answers })[method](params?.[0]) };
  const network = { chainId: 1n, market: toHex(2, { size: 20 }), token: toHex(3, { size: 20 }), unit: 10n ** 12n };
  return { sent, signer: await Signer.connect(wallet, network) };
}

test('a deposit is in the token’s coins, and a withdrawal in base units', async (t) => {
  const { sent, signer } = await signing(t, { eth_call: () => toHex(1, { size: 32 }) });
  await signer.deposit(5n * 10n ** 18n);
  await signer.withdraw(10n ** 18n);
  assert.deepEqual(sent, [[3, 0n], [3, 5_000_000n], [2, 5_000_000n], [2, 10n ** 18n]]);
});

test('a call that would fail is explained and not sent', async (t) => {
  const data = encodeErrorResult({ abi: marketAbi, errorName: 'LeaseOver', args: [1, 2n] });
  const { sent, signer } = await signing(t, { eth_call: () => Promise.reject({ message: 'Internal error', data: { originalError: { data } } }) });
  await assert.rejects(signer.topUp(toHex(1, { size: 32 }), 60), /funds have run out/);
  assert.deepEqual(sent, []);
});

test('a declined or failed transaction is reported', async (t) => {
  const declining = await signing(t, { eth_sendTransaction: () => Promise.reject({ code: 4001 }) });
  await assert.rejects(declining.signer.withdraw(1n), /declined/);
  const failing = await signing(t, { eth_getTransactionReceipt: () => ({ status: '0x0' }) });
  await assert.rejects(failing.signer.withdraw(1n), /has failed on the chain/);
});
