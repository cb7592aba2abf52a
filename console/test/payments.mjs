// Interruptible offers, dollars and vouchers.

import assert from 'node:assert/strict';

import { chooseMachine } from './launch.mjs';
import { until } from './network.mjs';
import { fakeBook, go, number } from './page.mjs';

const CTK = 10n ** 18n;

/** Needs a session, and 2 CTK in the wallet, which come back. */
export const payments = [
  ['payments: a fake interruptible offer is not counted until it is allowed', async ({ context, base, net }) => {
    await until('an offer', 20, async () => JSON.parse(await net.sublet('-o', 'json', 'offer', 'list')).length);
    const page = await context.newPage();
    await fakeBook(page, (offers) => {
      const one = offers.find((offer) => offer.digest && offer.unit.vcpus);
      const offer = (perHour, ...traits) => ({
        ...one,
        digest: `0x${perHour}`,
        units: 1,
        unit: { vcpus: 1, memory_mib: 256, disk_gib: 1 },
        min_duration: 300,
        max_duration: 86_400,
        price_per_second: String((BigInt(perHour) * CTK) / 3600n),
        traits: ['image=tiny', ...traits],
      });
      return [offer(6, 'interruptible=120s'), offer(12)];
    });
    await page.route('**/v1/price-feed', (route) => route.fulfill({ json: { feed: null, usd_per_token: '0.5', updated_at: 1, problem: null } }));
    await page.goto(`${base}/#/market`);
    await page.getByTestId('offer').filter({ hasText: 'Interruptible: 2 min' }).getByText('$3.00/h').waitFor();

    await chooseMachine(page, '10m');
    const summary = page.getByTestId('summary');
    await summary.getByText('Only offer').waitFor();
    assert.equal(await number(page.getByTestId('total')), 2);
    await Promise.all([
      page.waitForRequest((request) => request.url().endsWith('/v1/bids/check') && request.postDataJSON().interruptible === true),
      page.getByLabel('Allow interruptible machines').check(),
    ]);
    await until('the cheaper offer is priced', 5, async () => (await number(page.getByTestId('total'))) === 1);
    await page.close();
  }],

  ['payments: a deposit through a fake bridge is sent with the fee of the quote that is shown', async ({ context, base, check }) => {
    const page = await context.newPage();
    await page.route('**/v1/bridge', (route) => route.fulfill({ json: { chains: ['base'], transfers: [] } }));
    await page.route('**/v1/bridge/quotes', (route) => {
      const amount = BigInt(route.request().postDataJSON().amount);
      const fee = amount / 100n;
      const quote = { chain: 'base', arriving: `${amount - fee}`, fee: `${fee}`, relay_fee: '0', seconds: 4, refund_after: 7200, trust: '<b>Across</b>' };
      return route.fulfill({ json: quote });
    });
    await page.route('**/v1/bridge/transfers', (route) => route.fulfill({ json: {} }));
    await page.goto(`${base}/#/`);
    await page.getByRole('button', { name: 'Add funds' }).first().click();
    await page.getByLabel('From the chain').selectOption('base');
    for (const [amount, arriving] of [['10', '9.9'], ['20', '19.8']]) {
      await page.getByLabel('Amount').fill(amount);
      await page.getByRole('button', { name: 'Show the fee' }).click();
      await page.getByTestId('bridge-quote').getByText(arriving).waitFor();
    }
    await page.getByText('<b>Across</b>').waitFor();
    await check(page, 'deposit from another chain');
    const [request] = await Promise.all([page.waitForRequest('**/v1/bridge/transfers'), page.getByRole('button', { name: 'Send it' }).click()]);
    assert.deepEqual(request.postDataJSON(), { direction: 'deposit', chain: 'base', amount: `${20n * CTK}`, fee: `${CTK / 5n}` });
    await page.getByText('The node is sending the transfer').waitFor();
    await page.close();
  }],

  ['payments: a sponsor’s voucher is listed and revoked', async ({ page, check }) => {
    const body = JSON.stringify({ holder: `0x${'7'.repeat(40)}`, amount: String(2n * CTK), valid_for: 86_400 });
    const refusal = await page.evaluate(async (body) => {
      const headers = { 'content-type': 'application/json', 'x-sublet-page': localStorage.getItem('sublet-page-key') };
      const answer = await fetch('/v1/vouchers', { method: 'POST', headers, body });
      return answer.ok ? '' : `${answer.status} ${await answer.text()}`;
    }, body);
    assert.equal(refusal, '');
    await go(page, 'Bills');
    const voucher = page.getByTestId('voucher');
    await voucher.getByText('2 CTK left of 2 CTK').waitFor();
    await check(page, 'vouchers');
    await voucher.getByRole('button', { name: 'Revoke' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Revoke' }).click();
    await voucher.getByText('2 CTK returned').waitFor();
    assert.equal(await voucher.getByRole('button').count(), 0);
    await go(page, 'Overview');
  }],
];
