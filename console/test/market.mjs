// The market and its providers.

import assert from 'node:assert/strict';

import { until } from './network.mjs';
import { go, narrow, number } from './page.mjs';

export const offers = [
  ['the market shows offers as they come, and filters them', async ({ page, check }) => {
    await go(page, 'Market');
    const rows = page.getByTestId('offer');
    await until('five offers', 20, async () => (await rows.count()) === 5);
    assert.match(await rows.first().innerText(), /vCPU[^]*tiny[^]*0x\w{4}…\w{4}[^]*CTK\/h/);
    await check(page, 'market');
    await page.getByLabel('Min. MiB').fill('256');
    await until('four of them are large enough', 5, async () => (await rows.count()) === 4);
    await page.getByRole('button', { name: 'More filters' }).click();
    await page.getByLabel('Min. GPUs').fill('1');
    await page.getByText('No offer matches').waitFor();
    await page.getByRole('button', { name: 'Clear filters' }).click();
    await until('all five again', 5, async () => (await rows.count()) === 5);
  }],

  ['a fake offer that promises 99.9 % is found by a filter of 99.6', async ({ context, base }) => {
    const page = await context.newPage();
    await page.route('**/v1/offers', async (route) => {
      const [one, ...others] = (await (await route.fetch()).json()).filter((offer) => offer.digest);
      const traits = [...one.traits.filter((trait) => !/^(uptime|ingress)=/.test(trait)), 'uptime=99.9/1d', 'ingress=tcp', 'ingress=http'];
      await route.fulfill({ json: [{ ...one, traits, uptime: { up: 99_999, slots: 100_000 } }, ...others] });
    });
    // No page waits for the providers' records.
    await page.route('**/v1/providers', () => undefined);
    await page.goto(`${base}/#/market`);
    await page.getByRole('button', { name: 'More filters' }).click();
    await page.getByLabel('Min. uptime').fill('99.6');
    assert.match(await page.getByTestId('offer').innerText(), /HTTP, TCP\s+99\.9 % SLA\s+99\.99 % seen/);
    await page.getByLabel('Min. uptime').fill('99.95');
    await page.getByText('No offer matches').waitFor();
    await page.close();
  }],

  ['fake offers with speeds are sorted by speed and by speed for the price, and a minimum goes into the quote', async ({ context, base, check }) => {
    const page = await context.newPage();
    await page.route('**/v1/offers', async (route) => {
      const one = (await (await route.fetch()).json()).find((offer) => offer.digest && offer.unit.vcpus);
      const figures = (single) => ({ single, all: single * 3, vcpus: 4, memory: 9000, disk: 300 });
      const offer = (perHour, claimed, expected, ...traits) => ({
        ...one,
        digest: `0x${perHour}`,
        price_per_second: String((BigInt(perHour) * 10n ** 18n) / 3600n),
        traits: [...one.traits, ...traits],
        speed: claimed ? { claimed: figures(claimed), expected: figures(expected), value: expected / perHour } : undefined,
      });
      const card = ['rates=100:20:1', 'up-to=16:65536:800'];
      await route.fulfill({ json: [offer(1), offer(2, 300, 300, ...card), offer(3, 900, 120), offer(5, 500, 500, ...card, 'interruptible=120s')] });
    });
    await page.goto(`${base}/#/market`);
    await page.getByText('4 of 4 offers').waitFor();
    const speeds = () => page.getByTestId('offer').locator('.speed span').allInnerTexts();
    await page.getByLabel('Sort by').selectOption('Speed');
    assert.deepEqual(await speeds(), ['500', '300', '120 of 900', '–']);
    await page.getByLabel('Sort by').selectOption('Speed/price');
    assert.deepEqual(await speeds(), ['300', '500', '120 of 900', '–']);
    await check(page, 'speeds');
    if (process.env.ALL) await narrow(page, 'speeds', check);
    await page.getByRole('button', { name: 'More filters' }).click();
    await page.getByLabel('Min. speed').fill('250');
    assert.deepEqual(await speeds(), ['300', '500']);
    await page.getByTestId('offer').first().getByText('up to 16 vCPU · 64 GiB').waitFor();
    const [quote] = await Promise.all([page.waitForResponse('**/v1/quotes'), page.getByRole('link', { name: 'Rent' }).first().click()]);
    assert.deepEqual([quote.request().postDataJSON().min_speed, quote.status()], [250, 200]);
    await page.close();
  }],
];

/** After web1 has ended. */
export const records = [
  ['the market shows what machines were let for, on axes and in a tooltip', async ({ page, picture }) => {
    await page.reload();
    await go(page, 'Market');
    await until('a price', 10, async () => (await number(page.getByTestId('price'))) > 0);
    await page.getByTestId('offer').getByText(/\d (s|min|h) paid/).first().waitFor();
    await picture(page, 'market');
    const chart = page.getByRole('slider', { name: 'Price history' });
    assert.equal(await chart.getByTestId('unit').textContent(), 'CTK/h');
    await chart.hover();
    assert.match(await chart.getByTestId('tooltip').innerText(), /Median price\s+[\d.]+ CTK\/h/);
  }],

  ['a provider’s page has its record, its offers and the machines rented there', async ({ page, net, base, check }) => {
    const { provider } = JSON.parse(await net.sublet('-o', 'json', 'lease', 'list')).find((lease) => lease.name === 'web1');
    await page.getByRole('link', { name: /^Providers/ }).click();
    const link = page.getByTestId('provider').locator(`a[title="${provider}" i]`);
    const name = await link.getByText(/^[a-z]+-[a-z]+$/).innerText();
    await check(page, 'providers');
    await link.click();
    await page.getByRole('heading', { name, level: 1 }).waitFor();
    await page.getByText(provider).waitFor();
    assert((await number(page.getByTestId('paid-hours'))) > 0);
    assert.equal(await number(page.getByTestId('failures')), 0);
    await page.getByTestId('offer').first().waitFor();
    await page.getByTestId('lease').getByRole('link', { name: 'web1' }).waitFor();
    await check(page, 'a provider’s record');
    await narrow(page, 'a provider’s record', check);
    await page.goto(`${base}/#/providers/..%2Ftokens`);
    await page.getByText('That is not a provider’s address').waitFor();
    await go(page, 'Overview');
  }],
];
