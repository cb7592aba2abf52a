// The three reference experiments with a wallet of the browser: who has nothing is refused, 50 CTK become 40, and 100 become 90.
// The node has the key of an operator only. The wallet is one of the development chain's own accounts, announced as EIP-6963 has it.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { openSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { chooseMachine } from './launch.mjs';
import { until } from './network.mjs';
import { go } from './page.mjs';

const run = promisify(execFile);
const HOUR = 3_600;
/** transfer(address,uint256), and the event that a transfer leaves. */
const TRANSFER = '0xa9059cbb';
const TRANSFERRED = '0xddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef';

async function rpc(url, method, params = []) {
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ jsonrpc: '2.0', id: 1, method, params }),
  });
  const { result, error } = await response.json();
  if (error) throw new Error(error.message);
  return result;
}

/** What an extension would put into each page. */
function inject(account) {
  const provider = {
    request: ({ method, params }) => (method === 'eth_requestAccounts' ? Promise.resolve([account]) : window.chain(method, params)),
  };
  const detail = Object.freeze({ info: { uuid: 'a', name: 'Test Wallet', icon: 'data:,', rdns: 'test.wallet' }, provider });
  const announce = () => dispatchEvent(new CustomEvent('eip6963:announceProvider', { detail }));
  addEventListener('eip6963:requestProvider', announce);
  announce();
}

/** A node that trades for the wallet's account. */
async function operator(net, account) {
  const home = join(net.dir, 'operator');
  const env = { ...process.env, SUBLET_ALLOW_ROOT: '1' };
  const sublet = async (...words) => (await run(net.binary, ['--home', home, ...words], { env })).stdout.trim();
  await sublet('init', '--network', net.facts.network, '--no-passphrase', '--maker', account, '--listen', '/ip4/127.0.0.1/tcp/0', '--confirmations', '1', '--poll', '250ms');
  const { address } = JSON.parse(await sublet('--output', 'json', 'wallet', 'address'));
  await rpc(net.facts.rpc_url, 'anvil_setBalance', [address, '0x8ac7230489e80000']);
  const log = openSync(join(net.dir, 'operator.log'), 'a');
  const child = spawn(net.binary, ['--home', home, 'node', 'run'], { stdio: ['ignore', log, log], env });
  await until('the operator’s node', 30, () => sublet('node', 'status'));
  return { child, sublet, link: () => sublet('console', '--print-url') };
}

export async function experiments({ browser, net, check }) {
  const chain = (method, params) => rpc(net.facts.rpc_url, method, params);
  const { token } = net.facts.deployment;
  // The supply was minted to whoever deployed the token.
  const minted = { address: token, fromBlock: '0x0', topics: [TRANSFERRED, `0x${'0'.repeat(64)}`] };
  const from = `0x${(await chain('eth_getLogs', [minted]))[0].topics[2].slice(-40)}`;
  // anvil also lists that holder once a faucet has impersonated it.
  const account = (await chain('eth_accounts')).findLast((one) => one.toLowerCase() !== from);
  const give = async (ctk) => {
    await chain('anvil_impersonateAccount', [from]);
    const words = [account, BigInt(ctk) * 10n ** 18n].map((word) => BigInt(word).toString(16).padStart(64, '0')).join('');
    const hash = await chain('eth_sendTransaction', [{ from, to: token, data: TRANSFER + words }]);
    await until('the tokens arrive', 10, () => chain('eth_getTransactionReceipt', [hash]));
  };
  const node = await operator(net, account);
  const context = await browser.newContext({ viewport: { width: 1240, height: 860 } });
  const page = await context.newPage();
  try {
    page.setDefaultTimeout(20_000);
    await context.exposeFunction('chain', chain);
    await context.addInitScript(inject, account);
    await page.goto(await node.link());
    await page.getByRole('button', { name: 'Approve with Test Wallet' }).click();
    await page.getByText('has not approved its key yet').waitFor({ state: 'detached' });

    const rent = () => chooseMachine(page, '4000s');
    const free = async () => parseFloat(await page.getByTestId('free').innerText());
    const all = async (ctk) => {
      await go(page, 'Overview');
      await until(`${ctk} CTK are free`, 20, async () => (await free()) === ctk);
    };
    await rent();
    await page.getByText('The wallet is 10 CTK short').waitFor();
    assert(await page.getByRole('button', { name: 'Rent it' }).isDisabled());
    await check(page, 'refused');

    for (const [given, before, after] of [[50, 50, 40], [60, 100, 90]]) {
      await give(given);
      await go(page, 'Overview');
      await page.getByRole('button', { name: 'Add funds' }).first().click();
      await page.getByLabel('Amount').fill(String(given));
      await page.getByRole('button', { name: 'Add from Test Wallet' }).click();
      await page.getByRole('dialog').waitFor({ state: 'detached' });
      await all(before);
      await rent();
      await page.getByRole('button', { name: 'Rent it' }).click();
      await page.getByRole('button', { name: 'Terminal' }).waitFor({ timeout: 90_000 });
      // A machine is shown up to a block before its lease is active, which it would never become after the jump.
      await until('the lease is active', 20, async () => JSON.parse(await node.sublet('-o', 'json', 'lease', 'list', '--state', 'active')).length);
      await chain('evm_increaseTime', [2 * HOUR]);
      await page.getByTestId('reason').getByText('the funds ran out').waitFor({ timeout: 40_000 });
      await all(after);
    }
  } catch (error) {
    const leases = await node.sublet('lease', 'list').catch((unlisted) => unlisted.message);
    throw new Error(`${error.message}\nthe page: ${await page.getByRole('main').innerText()}\nits leases:\n${leases}`);
  } finally {
    await context.close();
    node.child.kill('SIGTERM');
    await until('the operator’s node ends', 20, async () => node.child.exitCode !== null || node.child.signalCode !== null);
  }
}
