// A provider's own page.

import assert from 'node:assert/strict';

import { until } from './network.mjs';
import { DESKTOP, go, narrow, number } from './page.mjs';

const MARKUP = '<img src=x onerror=alert(1)>';
const json = async (net, home, ...words) => JSON.parse(await net.at(home, '-o', 'json', ...words));
const press = (within, name) => within.getByRole('button', { name, exact: true }).click();
const tab = (page, name) => page.getByRole('navigation', { name: 'Provider' }).getByRole('link', { name }).click();

/** The Provider page of a home, in a browser of its own. */
async function providerPage({ browser, net }, home) {
  const page = await (await browser.newContext({ viewport: DESKTOP })).newPage();
  page.setDefaultTimeout(15_000);
  await page.goto(await net.link(home));
  await go(page, 'Provider');
  return page;
}

/** The exact amounts of a table's rows, in base units. An empty cell is 0. */
const amounts = async (rows) =>
  (await rows.evaluateAll((all) => all.map((row) => [...row.querySelectorAll('td')].map((cell) => cell.querySelector('[title]')?.title ?? '0')))).map((row) =>
    row.map((text) => {
      const [whole, part = ''] = text.split(' ')[0].replace('−', '-').replaceAll(',', '').split('.');
      return BigInt(whole + part.padEnd(18, '0'));
    }),
  );

/** While web1 runs. */
export const maintaining = [
  ['its provider announces maintenance, sees the buyer’s answer, and cancels', async (given) => {
    const { net, check } = given;
    const page = await providerPage(given, await net.providerOf('web1'));
    await tab(page, 'Maintenance');
    const local = (hours) => new Date(Date.now() + hours * 3_600_000).toLocaleString('sv').replace(' ', 'T').slice(0, 16);
    await page.getByLabel('Start').fill(local(0.5));
    await page.getByLabel('Length').fill('4h');
    await press(page, 'Announce the window');
    await page.getByRole('alert').waitFor();
    await page.getByLabel('Start').fill(local(48));
    await check(page, 'scheduling maintenance');
    await press(page, 'Announce the window');
    await page.getByTestId('window').getByText('(4 h)').waitFor();

    const { id } = (await json(net, net.home, 'lease', 'list')).find(({ name }) => name === 'web1');
    await page.getByTestId('affected').filter({ has: page.locator(`a[href$="${id}"]`) }).getByText('acknowledged').waitFor();
    await check(page, 'maintenance');
    await page.getByTestId('affected').locator(`a[href$="${id}"]`).click();
    await page.getByTestId('maintenance').waitFor();
    await page.goBack();
    await press(page, 'Cancel the window');
    await press(page.getByRole('dialog'), 'Cancel the window');
    await page.getByText('No maintenance is scheduled').waitFor();
    await page.context().close();
  }],

  // web1 ends before any window that is announced in time.
  ['a fake window is on the page of the machine that lasts into it', async ({ net, context, base }) => {
    const { id } = (await json(net, net.home, 'lease', 'list')).find(({ name }) => name === 'web1');
    const page = await context.newPage();
    const window = { lease: id, name: 'web1', from: 4e9, until: 4e9 + 3600, objection: MARKUP, reaction: 'migrate', acts_at: 4e9 - 3600 };
    await page.route('**/v1/maintenance', (route) => route.fulfill({ json: [{ ...window, lease: '0x1', reaction: 'stay' }, window] }));
    await page.goto(`${base}/#/machine/${id}`);
    const text = await page.getByTestId('maintenance').innerText();
    assert.match(text, /2096[^]*It migrates from/);
    assert(text.includes(MARKUP), text);
    await page.close();
  }],
];

/** After web1 has ended. */
export const selling = [
  ['its provider sees what it has earned, and is suggested a price', async (given) => {
    const { net, check, picture } = given;
    const page = (given.seller = await providerPage(given, await net.providerOf('web1')));
    await page.getByTestId('own-offer').getByText('1 GiB of storage').waitFor();
    await until('earnings', 20, async () => (await number(page.getByTestId('net'))) > 0);
    await page.getByText('agrees with the chain').waitFor();
    assert.match(await page.getByRole('slider', { name: 'Utilisation by day' }).getAttribute('aria-valuetext'), /vCPUs 0?\.?0*[1-9]/);
    await picture(page, 'provider');
    const offer = page.getByTestId('own-offer').filter({ hasNotText: 'of storage' });
    const price = await number(offer.locator('.amount'));
    for (const wanted of [price + 1, price]) {
      await offer.getByRole('button', { name: 'Change' }).click();
      await offer.getByLabel('Price per hour').fill(String(wanted));
      await offer.getByRole('button', { name: 'Save' }).click();
      await until(`it costs ${wanted}`, 10, async () => (await number(offer.locator('.amount'))) === wanted);
    }
    await check(page, 'provider');
    await narrow(page, 'provider', check);
    await go(page, 'Network');
    await check(page, 'network');

    await go(page, 'Provider');
    await press(page, 'New offer');
    const form = page.getByRole('dialog');
    await form.getByText('estimated from the offers and trades of').waitFor();
    await form.getByLabel('Memory').fill('128');
    await press(form, 'Use this price');
    await check(page, 'new offer');
    await press(form, 'Post the offer');
    const posted = page.getByTestId('own-offer').filter({ hasText: '128 MiB' });
    await posted.getByText('at the market price').waitFor();
    await press(posted, 'Withdraw');
    await posted.waitFor({ state: 'detached' });
  }],

  ['its statement adds up to the change in both balances', async ({ seller: page, check }) => {
    await tab(page, 'Earnings');
    await page.getByLabel('Period').selectOption('All time');
    await page.getByRole('rowheader', { name: 'Market fee' }).waitFor();
    const [lines, [net, change], [before, after]] = await Promise.all(['line', 'sum', 'balance'].map((kind) => amounts(page.getByTestId(kind))));
    for (const column of [0, 1]) {
      assert.equal(lines.reduce((all, line) => all + line[column], 0n), change[column]);
      assert.equal(after[column] - before[column], change[column]);
    }
    assert(net[0] > 0n && (await number(page.getByTestId('gas'))) > 0);
    await check(page, 'earnings');
    if (process.env.ALL) await narrow(page, 'earnings', check);
  }],

  ['it sees the bids that it has won, and buyers’ traits stay text', async ({ seller: page, check }) => {
    await tab(page, 'Demand');
    assert((await number(page.getByTestId('won'))) > 0);
    await page.getByTestId('demanded').filter({ hasText: '256 MiB' }).first().waitFor();
    await check(page, 'demand');
    await page.route('**/v1/provider/demand?last=3600', async (route) => {
      const unfit = [{ code: 'trait', text: MARKUP, bids: 2 }];
      const advice = { code: 'trait', text: `offer ${MARKUP}`, bids: 2, rent: String(10n ** 18n) };
      await route.fulfill({ json: { ...(await (await route.fetch()).json()), unfit, advice } });
    });
    await page.getByLabel('Period').selectOption('The last hour');
    await page.getByText(MARKUP, { exact: true }).waitFor();
    await page.getByTestId('advice').getByText(`To win most, offer ${MARKUP}: 2 more bids, and 1 CTK more rent`).waitFor();
    if (process.env.ALL) await narrow(page, 'demand', check);
  }],

  ['it finds the machines at the time of a complaint, blocks their buyer, and lifts the block', async ({ seller: page, net, check }) => {
    const { id, buyer } = (await json(net, net.home, 'lease', 'list')).find(({ name }) => name === 'web1');
    await tab(page, 'Abuse');
    await page.getByLabel('Address or URL').fill('203.0.113.10:22');
    await page.getByLabel(/^Time/).fill('yesterday');
    await press(page, 'Find');
    await page.getByRole('alert').waitFor();
    await page.getByLabel(/^Time/).fill('');
    await page.getByLabel('Tolerance').fill('1h');
    await page.keyboard.press('Enter');
    await page.getByText('Nothing matches').waitFor();
    const match = page.getByTestId('match').filter({ has: page.locator(`a[href*="${id}"]`) }).first();
    await press(match, 'Block');
    await page.getByLabel('Reason').fill(MARKUP);
    await press(page.getByRole('dialog'), 'Block');
    const block = page.getByTestId('block').filter({ hasText: buyer });
    await block.getByText(MARKUP).waitFor();
    await match.getByText('blocked').waitFor();
    await check(page, 'abuse');
    if (process.env.ALL) await narrow(page, 'abuse', check);
    await press(block, 'Unblock');
    await page.getByText('No account is blocked').waitFor();
    await page.context().close();
  }],

  ['a provider starts to sell any size at the proposed prices, and changes one', async (given) => {
    const { net, check, picture } = given;
    // web1's provider may have room for only one small machine.
    const home = net.homeOf('emil');
    const page = (given.seller = await providerPage(given, home));
    const free = async () => BigInt((await json(net, home, 'wallet', 'balance')).free) / 10n ** 18n;
    await page.getByRole('link', { name: 'Sell any size' }).click();
    await page.getByText('agrees with the chain').waitFor();
    const monthly = await number(page.getByTestId('monthly'));
    await picture(page, 'selling');
    // Leaves less than the bonds of a full host need, so that the page deposits.
    if (process.env.ALL) await net.at(home, 'wallet', 'withdraw', String(await free()), '--yes');
    await page.getByLabel('A vCPU').fill('much');
    assert(await page.getByRole('button', { name: /start selling/i }).isDisabled());
    await page.getByLabel('A vCPU').fill('0.36');
    await page.getByLabel('A GiB of memory').fill('0.72');
    await page.getByLabel('A GiB of disk').fill('0');
    await until('the proposal follows', 10, async () => (await number(page.getByTestId('monthly'))) !== monthly);
    await page.getByLabel('Region').fill('console-1');
    await check(page, 'starting to sell');
    if (process.env.ALL) await narrow(page, 'starting to sell', check);
    await press(page, process.env.ALL ? 'Deposit and start selling' : 'Start selling');
    await page.getByTestId('trial').getByText('Buyers see this offer now').waitFor({ timeout: 60_000 });
    if (process.env.ALL) {
      // The floor of 1 CTK, and the longest bond: an hour of the whole host, which has 4 vCPUs and 4 GiB, is 4.32 CTK.
      assert.equal(await free(), 5n);
      await net.at(home, 'wallet', 'deposit', '10');
    }

    await page.getByRole('link', { name: 'Your offers' }).click();
    const card = page.getByTestId('own-offer').filter({ hasText: 'Any size' });
    await press(card, 'Change');
    await card.getByLabel('A GiB of memory').fill('1.44');
    await check(page, 'changing a rate card');
    await press(card, 'Save');
    await card.getByTestId('memory_gib').getByText('1.44').waitFor();
    assert.equal(await number(card.getByTestId('vcpu')), 0.36);
  }],

  ['a buyer is quoted a size that nobody offers, at the price of that card', async ({ page, seller, net, check }) => {
    await go(page, 'Market');
    await page.getByLabel('Region').selectOption('console-1');
    await page.getByLabel('Min. MiB').fill('640');
    const row = page.getByTestId('offer');
    // 0.36 for the vCPU, and 1.44 for each GiB.
    await until('the price of 640 MiB', 20, async () => /1 vCPU · 640 MiB[^]*1\.26 CTK\/h/.test(await row.innerText()));
    await row.getByRole('link', { name: 'Rent' }).click();
    await page.getByTestId('total').waitFor();
    assert.match(await page.getByTestId('summary').innerText(), /640 MiB[^]*Only offer\s+1\.26 CTK\/h/);
    await check(page, 'renting from a rate card');
    await page.getByLabel('Minimum speed').fill('400');
    await page.getByText('Slower, or without a measured speed').waitFor();
    if (process.env.ALL) {
      await page.getByLabel('Minimum speed').fill('');
      await press(page, 'Rent it');
      await page.getByTestId('details').getByText('1 vCPU · 640 MiB').waitFor({ timeout: 60_000 });
      await net.sublet('lease', 'close', page.url().split('/').at(-1));
    }
    const card = seller.getByTestId('own-offer').filter({ hasText: 'Any size' });
    await press(card, 'Withdraw');
    await card.waitFor({ state: 'detached' });
    await seller.context().close();
    await go(page, 'Overview');
  }],
];
