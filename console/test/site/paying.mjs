// What the buyer does with a browser wallet while its node is off. Each effect is checked on the chain.

import assert from 'node:assert/strict';

import { formatEther, getAddress, parseEther } from 'viem';

import { go } from '../page.mjs';
import { visit, walletOf } from './visit.mjs';

/** `LeaseState` and `EndReason` of IMarket.sol. */
const ENDED = 3;
const [ABORTED, CLOSED, FINISHED] = [2, 3, 6];

const press = (within, name) => within.getByRole('button', { name }).click();
const rowOf = (page, id) => page.getByTestId('lease').filter({ has: page.getByTitle(id) });

async function connect(page) {
  await go(page, 'Account');
  await press(page, 'I trust');
  await press(page, 'Connect Test Wallet');
}

/** Presses a dialog's button, and waits for its transactions. */
async function confirm(page, name) {
  await press(page.getByRole('dialog'), name);
  await page.getByRole('dialog').waitFor({ state: 'detached' });
}

/** Waits until a headline figure is exactly this amount. */
const shows = (page, figure, base) => page.getByTestId(figure).getByTitle(`${formatEther(base)} CTK`, { exact: true }).waitFor();

async function endOf(chain, id) {
  const { state, reason } = await chain.read('lease', id);
  return [state, reason];
}

export function asksBeforeTheWallet({ browser, market, linked, inspect }) {
  const wallet = Object.assign(walletOf(market.chain, market.buyer), { switches: false });
  return visit(browser, { ...linked, wallet }, async (page) => {
    await go(page, 'Account');
    const asked = await page.getByTestId('trust').innerText();
    for (const fact of [market.publisher, getAddress(market.network.deployment.market), 'came from a link']) assert(asked.includes(fact), fact);
    assert.equal(await page.getByRole('button', { name: 'Connect' }).count(), 0);
    await inspect(page, 'trust');
    assert.deepEqual(wallet.asked, []);

    await connect(page);
    await page.getByText('Your wallet is on chain 1,').waitFor();
    await inspect(page, 'connect');
    wallet.switches = true;
    await press(page, 'Connect Test Wallet');
    await press(page, 'Deposit');
    await page.getByLabel('Amount').fill('1');
    wallet.chainId = '0x5';
    await press(page.getByRole('dialog'), 'Deposit');
    await page.getByText('Your wallet is on chain 5,').waitFor();
    assert(!wallet.asked.includes('eth_sendTransaction'));

    await page.reload();
    await page.getByRole('button', { name: 'I trust' }).waitFor();
  });
}

export async function recoversFunds({ browser, market, linked, inspect }) {
  const { chain, buyer, lease, net } = market;
  await assert.rejects(net.sublet('node', 'status'), 'the buyer’s node is off');
  const balances = async () => ({ free: await chain.free(buyer.address), tokens: await chain.tokens(buyer.address) });
  await visit(browser, { ...linked, wallet: walletOf(chain, buyer) }, async (page) => {
    await connect(page);
    const before = await balances();
    await shows(page, 'free', before.free);
    await shows(page, 'wallet', before.tokens);
    const row = rowOf(page, lease.id);
    await row.getByText('active').waitFor();
    await inspect(page, 'account');

    await press(page, 'Deposit');
    await page.getByLabel('Amount').fill('5000');
    await page.getByText('You have only').waitFor();
    await page.getByLabel('Amount').fill('20.5');
    await inspect(page, 'deposit');
    await confirm(page, 'Deposit');
    const deposited = { free: before.free + parseEther('20.5'), tokens: before.tokens - parseEther('20.5') };
    assert.deepEqual(await balances(), deposited);
    assert.equal(await chain.allowance(buyer.address), 0n);

    const { fundedUntil } = await chain.read('lease', lease.id);
    await press(row, 'Top up');
    for (const [time, said] of [['soon', 'Type a time'], ['400d', 'allows at most'], ['2d', 'Deposit first'], ['30m', 'That takes']]) {
      await page.getByLabel('Time to add').fill(time);
      await page.getByText(said).waitFor();
    }
    await inspect(page, 'top-up');
    await confirm(page, 'Top up');
    assert.equal((await chain.read('lease', lease.id)).fundedUntil, fundedUntil + 1_800);
    const toppedUp = deposited.free - lease.rate * 1_800n;
    assert.equal(await chain.free(buyer.address), toppedUp);

    await press(row, 'Close');
    await inspect(page, 'close');
    await confirm(page, 'Close the lease');
    assert.deepEqual(await endOf(chain, lease.id), [ENDED, CLOSED]);
    const [{ args: { refunded } }] = await chain.events('LeaseEnded', { id: lease.id });
    assert(refunded > lease.rate * 3_600n);
    await row.getByText('closed by its buyer').waitFor();
    await shows(page, 'free', toppedUp + refunded);

    await press(page, 'Withdraw');
    await press(page, 'All');
    await confirm(page, 'Withdraw');
    assert.deepEqual(await balances(), { free: 0n, tokens: deposited.tokens + toppedUp + refunded });
    await shows(page, 'free', 0n);
  });
}

/** It moves the chain's clock, so it comes last. */
export async function freesStuckLeases({ browser, market, linked, inspect }) {
  const { chain, buyer, limits } = market;
  const rate = 10n ** 15n;
  const other = await chain.newAccount();
  await visit(browser, { ...linked, wallet: walletOf(chain, buyer) }, async (page) => {
    await connect(page);
    await press(page, 'Deposit');
    await page.getByLabel('Amount').fill('1');
    await confirm(page, 'Deposit');
    const neverStarted = await chain.settle(buyer, other, rate, 1);
    const sold = await chain.settle(buyer, other, rate + 1n, 60);
    await chain.write(other, 'activate', sold);
    await chain.client.request({ method: 'evm_increaseTime', params: [300 + market.network.deployment.params.hold] });

    const free = await chain.free(buyer.address);
    await press(rowOf(page, neverStarted), 'Abort');
    await confirm(page, 'Abort the lease');
    assert.deepEqual(await endOf(chain, neverStarted), [ENDED, ABORTED]);
    assert.equal(await chain.free(buyer.address), free + 300n * rate);
    await go(page, 'Providers');
    await page.getByTestId('provider').filter({ has: page.getByTitle(other.address) }).getByText('1 never started').waitFor();

    // The provider's view, through an endpoint that has pruned the lease's event.
    limits.first = Number(await chain.client.getBlockNumber());
    await visit(browser, { ...linked, wallet: walletOf(chain, other) }, async (theirs) => {
      await connect(theirs);
      await theirs.getByText(/Some leases may be missing: .*pruned/).waitFor();
      assert.equal(await theirs.getByTestId('lease').count(), 0);
      await theirs.getByText('Add a lease by its id').click();
      await theirs.getByPlaceholder('0x…').fill(market.lease.id);
      await press(theirs, 'Add');
      await theirs.getByText('has no lease with that id').waitFor();
      await theirs.getByPlaceholder('0x…').fill(sold);
      await press(theirs, 'Add');
      await rowOf(theirs, sold).waitFor();
      await inspect(theirs, 'pruned');
      await press(rowOf(theirs, sold), 'Finish');
      await confirm(theirs, 'Finish the lease');
      assert.deepEqual(await endOf(chain, sold), [ENDED, FINISHED]);
      assert((await chain.free(other.address)) > 290n * rate);
    });
  });
}
