// A devnet, a buyer that has rented a machine and stopped its node, and a public peer with an offer feed and a network file.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

import { createPublicClient, createWalletClient, hashTypedData, http, parseEther, toHex, zeroAddress, zeroHash } from 'viem';
import { generatePrivateKey, privateKeyToAccount } from 'viem/accounts';

import { Network, until } from '../network.mjs';
import { limitedEndpoint, serve } from './servers.mjs';
import { domainOf, types } from './signing.mjs';

export const HOSTILE_TRAIT = 'note=<img/src=x/onerror=document.title=1><b>bold</b>';
/** Blocks whose logs the file's endpoint serves at once. */
export const LOG_SPAN = 10;

const abiOf = (name) => JSON.parse(readFileSync(new URL(`../../../contracts/abi/${name}.json`, import.meta.url))).abi;

/** The contracts as the test sees them: by their own ABI files, and not through the site's endpoint. */
function contracts({ rpc_url: url, deployment }) {
  const transport = http(url);
  const client = createPublicClient({ transport, pollingInterval: 100, cacheTime: 0 });
  const market = { address: deployment.market, abi: abiOf('Market') };
  const domain = domainOf(deployment);
  const read = (functionName, ...args) => client.readContract({ ...market, functionName, args });
  const now = async () => (await client.getBlock()).timestamp;
  const walletOf = (account) => createWalletClient({ account, transport });

  async function write(account, functionName, ...args) {
    const hash = await walletOf(account).writeContract({ ...market, functionName, args, chain: null });
    if ((await client.waitForTransactionReceipt({ hash })).status !== 'success') throw new Error(`${functionName} has failed`);
  }

  return {
    client, domain, read, write, now, walletOf,
    free: async (address) => (await read('account', address))[0],
    tokens: (address) => client.readContract({ address: deployment.token, abi: abiOf('CloudToken'), functionName: 'balanceOf', args: [address] }),
    allowance: (address) => client.readContract({ address: deployment.token, abi: abiOf('CloudToken'), functionName: 'allowance', args: [address, market.address] }),
    events: (eventName, args) => client.getContractEvents({ ...market, eventName, args, fromBlock: 0n }),

    /** An account with gas and nothing else. */
    async newAccount() {
      const account = privateKeyToAccount(generatePrivateKey());
      await client.request({ method: 'anvil_setBalance', params: [account.address, toHex(parseEther('1'))] });
      return account;
    },

    /** Opens a lease of five minutes between two keys, with no node and no bond. Returns its id. */
    async settle(buyer, provider, rate, activateWithin) {
      const both = { provider: provider.address, arbiter: zeroAddress, node: zeroHash };
      const deadline = (await now()) + 200n;
      const [, epoch] = await read('account', buyer.address);
      const bid = { ...both, buyer: buyer.address, settler: zeroAddress, spec: zeroHash, maxRate: rate, minBond: 0n, minPoints: 0n, duration: 300, maxActivateWithin: 1_800, validUntil: deadline, epoch, salt: 1n };
      const typedBid = { domain, types, primaryType: 'Bid', message: bid };
      const accept = { ...both, bid: hashTypedData(typedBid), offer: zeroHash, rate, bondSeconds: 0, activateWithin, maxDuration: 300, burn: false, settleBy: deadline };
      const signatures = [await buyer.signTypedData(typedBid), await provider.signTypedData({ domain, types, primaryType: 'Accept', message: accept })];
      await write(provider, 'settle', bid, signatures[0], accept, signatures[1]);
      return accept.bid;
    },
  };
}

/** Starts a node that serves its book, and returns the feed's URL. */
async function startPeer(net, home, stack) {
  await net.at(home, 'init', '--network', net.facts.network, '--no-passphrase', '--listen', '/ip4/127.0.0.1/tcp/0', '--confirmations', '1');
  const placeholder = await serve(() => ({}));
  placeholder[Symbol.dispose]();
  const log = openSync(`${home}.log`, 'a');
  const peer = spawn(net.binary, ['--home', home, 'node', 'run', '--set', `offer_feed.listen=127.0.0.1:${placeholder.port}`], {
    stdio: ['ignore', log, log],
    env: { ...process.env, SUBLET_ALLOW_ROOT: '1' },
  });
  const ended = once(peer, 'exit');
  process.on('exit', () => peer.kill());
  stack.defer(() => (peer.kill(), ended));
  await until('the public peer', 30, () => net.at(home, 'node', 'status'));
  return placeholder.url;
}

/** Everything that it starts ends with `stack`. */
export async function startMarket(binary, cid, stack) {
  const net = await Network.start(binary);
  stack.defer(() => net.stop());
  const chain = contracts(net.facts);
  const peer = join(net.dir, 'peer');
  const feed = await startPeer(net, peer, stack);
  const limits = { span: LOG_SPAN, first: 0 };
  const endpoint = stack.use(await limitedEndpoint(net.facts.rpc_url, limits));
  const file = join(net.dir, 'site-network.json');
  await net.at(peer, 'network', 'create', '--name', 'site-test', '--rpc-url', endpoint.url, '--offer-feed', feed, '--console', cid, '--out', file);
  await net.at(net.homeOf('ben'), 'offer', 'post', '--memory', '128MiB', '--price', '12.6/h', '--trait', HOSTILE_TRAIT, '--yes');

  await net.sublet('rent', '--name', 'web1', '--image', 'tiny', '--memory', '128MiB', '--for', '1h', '--yes');
  const buyer = privateKeyToAccount(`0x${readFileSync(join(net.home, 'wallet.key'), 'utf8').trim().replace(/^0x/, '')}`);
  const [{ args: lease }] = await chain.events('LeaseOpened', { buyer: buyer.address });
  await until('the lease is active', 30, async () => (await chain.events('LeaseActivated', { id: lease.id })).length);
  await net.down();
  // The lease is now many ranges of logs old.
  await chain.client.request({ method: 'anvil_mine', params: [toHex(8 * LOG_SPAN), '0x0'] });

  const envelopes = async () => (await (await fetch(`${feed}/offers`)).json()).offers;
  await until('the feed has the new offer', 30, async () => (await envelopes()).some((one) => one.includes(toHex(HOSTILE_TRAIT).slice(2))));
  const text = readFileSync(file, 'utf8');
  return { net, chain, buyer, lease, limits, envelopes, file, text, ...JSON.parse(text) };
}
