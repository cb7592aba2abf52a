// Reserved capacity, from its issue to the bill.

import assert from 'node:assert/strict';

import { until } from './network.mjs';
import { go, narrow, number } from './page.mjs';

const press = (scope, name) => scope.getByRole('button', { name, exact: true }).click();

/** Presses the dialog's button, and waits until the node has done it. */
async function confirm(page, name) {
  await press(page.getByRole('dialog'), name);
  await page.getByRole('dialog').waitFor({ state: 'detached' });
}

const absent = [
  ['reservations: a market without the contract is explained', async ({ context, base }) => {
    const page = await context.newPage();
    const detail = 'this network has no reservations contract yet: its operator adds it with `sublet chain extend`';
    await page.route('**/v1/reservations/offers', (route) => route.fulfill({ status: 503, json: { code: 'chain', detail } }));
    await page.goto(`${base}/#/reservations`);
    await page.getByText('This market has no reservations').waitFor();
    await page.close();
  }],
];

const trading = [
  ['reservations: a provider issues a series, and sees its bond first', async (given) => {
    const { browser, net, check } = given;
    await go(given.page, 'Reservations');
    await given.page.getByText('You hold no reservations').waitFor();
    await given.page.getByText('Nothing is on sale').waitFor();

    await net.at(net.homeOf('dora'), 'faucet');
    const page = await (await browser.newContext({ viewport: { width: 1240, height: 860 } })).newPage();
    given.issuer = page;
    await page.goto(await net.link(net.homeOf('dora')));
    await go(page, 'Provider');
    await press(page, 'Issue reservations');
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Memory').fill('256');
    await dialog.getByLabel('Price per unit and hour').fill('0.5');
    assert.equal(await number(page.getByTestId('bond')), 3);
    await dialog.getByText('its part of the bond is burned').waitFor();
    await check(page, 'issuing reservations');
    await confirm(page, 'Lock the bond and issue');
    await page.getByTestId('series').getByText('24 unit-hours unsold').waitFor();
    await narrow(page, 'issued series', check);
  }],

  ['reservations: hours are quoted and bought', async ({ page, check }) => {
    await press(page, 'Refresh');
    await press(page.getByTestId('reservation-offer'), 'Buy');
    await page.getByLabel('Hours').and(page.getByRole('spinbutton')).fill('6');
    await press(page, 'Get a quote');
    assert.equal(await number(page.getByTestId('price')), 3);
    assert.match(await page.getByRole('dialog').innerText(), /If not honoured\s+0\.5 CTK\/h[^]*Return share\s+50 %/);
    await check(page, 'a reservation’s quote');
    await confirm(page, 'Buy');
    await page.getByTestId('reservation').getByText('1 of 1 unit free').waitFor();
    await narrow(page, 'reservations', check);
  }],

  ['reservations: one is put on sale, and taken off', async ({ page }) => {
    const held = page.getByTestId('reservation');
    await press(held, 'Sell');
    await page.getByLabel('Price per unit and hour').fill('0.4');
    await page.getByText('You get up to 2.4 CTK').waitFor();
    await confirm(page, 'Put on sale');
    await held.getByText('1 unit at 0.4 CTK/h').waitFor();
    await held.getByText('0 of 1 unit free').waitFor();
    await press(held, 'Take off sale');
    await confirm(page, 'Take off sale');
    await held.getByText('1 of 1 unit free').waitFor();
  }],

  ['reservations: the bill lists the purchase apart from leases', async ({ page, check }) => {
    await until('the purchase is billed', 20, async () => {
      await go(page, 'Overview');
      await go(page, 'Bills');
      return /Bought\s+\d+:0-6[^]*−3 CTK/.test(await page.getByTestId('reservation-lines').innerText({ timeout: 2_000 }));
    });
    await narrow(page, 'a bill with reservations', check);
  }],

  ['reservations: one is split, a part transferred, and the other given back', async ({ page }) => {
    await go(page, 'Reservations');
    const held = page.getByTestId('reservation');
    await press(held, 'Split');
    await page.getByLabel('Hours in the first part').fill('4');
    await confirm(page, 'Split');
    await press(held.filter({ hasText: ':4-6' }), 'Transfer');
    await page.getByLabel('Recipient').fill(`0x${'7'.repeat(40)}`);
    await page.getByText('worth 1 CTK').waitFor();
    await confirm(page, 'Transfer');
    await press(held, 'Give back');
    await page.getByText('For the 3 hours after this one, 0.75 CTK returns').waitFor();
    await confirm(page, 'Give back');
    await held.getByRole('heading', { name: /:0-1$/ }).waitFor();
  }],

  ['reservations: a gift is used only by its own “Start a machine”', async ({ context, base }) => {
    const page = await context.newPage();
    await page.route('**/v1/reservations', async (route) => {
      const held = await (await route.fetch()).json();
      await route.fulfill({ json: held.map((one) => ({ ...one, chosen: false })) });
    });
    await page.goto(`${base}/#/reservations`);
    const start = page.getByRole('link', { name: 'Start a machine' });
    const link = await start.getAttribute('href');
    await start.click();
    await page.getByLabel('10 minutes').check();
    await page.getByTestId('summary').getByText('Only gas').waitFor();
    await page.goto(`${base}/${link.replace(/&reservation=.*/, '')}`);
    await page.reload();
    await page.getByTestId('summary').getByText('this node has not bought it').waitFor();
    await page.close();
  }],

  ['reservations: the form uses one by default, and the machine’s price is “reserved”', async ({ page, check }) => {
    await go(page, 'Reservations');
    await page.getByRole('link', { name: 'Start a machine' }).click();
    const summary = page.getByTestId('summary');
    await summary.getByText('is not used: it has time only for').waitFor();
    await page.getByLabel('10 minutes').check();
    const use = summary.getByLabel('Use reservation');
    await use.uncheck();
    await summary.getByText('Only gas').waitFor({ state: 'detached' });
    await use.check();
    await summary.getByText('Only gas').waitFor();
    await page.getByRole('textbox', { name: /^Name/ }).first().fill('prepaid');
    await check(page, 'a reserved machine’s form');
    await summary.getByRole('button').click();
    await page.getByTestId('cost').getByText('reserved').waitFor({ timeout: 60_000 });
    await page.getByTestId('paid-until').waitFor({ timeout: 60_000 });
    await go(page, 'Machines');
    await page.getByTestId('lease').filter({ hasText: 'prepaid' }).getByText('reserved').waitFor();
    await go(page, 'Reservations');
    await page.getByTestId('reservation').getByRole('link', { name: 'prepaid' }).click();
    await press(page, 'End the lease');
    await page.getByText('can be used or sold again').waitFor();
    await confirm(page, 'End the lease');
    await page.getByTestId('reason').waitFor();
  }],

  ['reservations: a kept disk is rented again with the same one', async ({ page }) => {
    await press(page, 'Rent it again');
    const dialog = page.getByRole('dialog');
    await dialog.getByText('is not used: it has time only for').waitFor();
    await dialog.getByLabel('10 minutes').check();
    await dialog.getByTestId('price').getByText('reserved').waitFor();
    const [request] = await Promise.all([page.waitForRequest('**/revive'), dialog.getByRole('button', { name: /^Pay/ }).click()]);
    assert.deepEqual(request.postDataJSON(), { duration: 600 });
    await page.getByTestId('paid-until').waitFor({ timeout: 60_000 });
    await page.getByTestId('cost').getByText('reserved').waitFor();
    await press(page, 'End the lease');
    await confirm(page, 'End the lease');
    await page.getByTestId('reason').waitFor();
  }],

  ['reservations: the provider retires what is unsold', async ({ page, issuer }) => {
    await issuer.reload();
    await press(issuer.getByTestId('series'), 'Retire');
    await issuer.getByText('their bond of 2.25 CTK returns').waitFor();
    await confirm(issuer, 'Retire');
    await issuer.getByTestId('series').getByText('· 0 unit-hours unsold').waitFor();
    await issuer.context().close();
    await go(page, 'Overview');
  }],
];

/** Trading takes about a minute. It needs funds in the Market and 3 CTK in the wallet, and shrinks dora's offer. */
export const reservations = [...absent, ...(process.env.ALL ? trading : [])];
