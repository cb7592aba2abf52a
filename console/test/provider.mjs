// A provider's own page.

import assert from 'node:assert/strict';

import { until } from './network.mjs';
import { go, narrow, number } from './page.mjs';

/** After web1 has ended. */
export const selling = [
  ['its provider sees what it has earned, and is suggested a price', async ({ browser, net, check, picture }) => {
    const context = await browser.newContext({ viewport: { width: 1240, height: 860 } });
    const page = await context.newPage();
    await page.goto(await net.link(await net.providerOf('web1')));
    await go(page, 'Provider');
    await page.getByTestId('own-offer').getByText('1 GiB of storage').waitFor();
    await until('earnings', 20, async () => (await number(page.locator('.big').first())) > 0);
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

    // A rival with many dear offers counts once.
    await page.route('**/v1/offers', async (route) => {
      if (route.request().method() !== 'GET') return route.fallback();
      const own = (await (await route.fetch()).json()).filter(({ mine }) => mine);
      const rivals = [[1, 4], [2, 6], [3, 500], [3, 600], [3, 700]].map(([who, perHour], at) => ({
        ...own[0],
        mine: false,
        digest: `0x${at}`,
        provider: `0x${String(who).repeat(40)}`,
        unit: { vcpus: 1, memory_mib: 128, disk_gib: 1 },
        price_per_second: String((BigInt(perHour) * 10n ** 18n) / 3600n),
      }));
      await route.fulfill({ json: [...own, ...rivals] });
    });
    await page.reload();
    await go(page, 'Provider');
    await page.getByRole('button', { name: 'New offer' }).click();
    const form = page.getByRole('dialog');
    await form.getByText('Suggested price: 15 CTK/h').waitFor();
    await form.getByText('scaled from other sizes').waitFor();
    await form.getByLabel('Memory').fill('128');
    await form.getByRole('button', { name: 'Use this price' }).click();
    assert.equal(await form.getByLabel('Price per hour').inputValue(), '6');
    await check(page, 'new offer');
    await form.getByRole('button', { name: 'Post the offer' }).click();
    const posted = page.getByTestId('own-offer').filter({ hasText: '128 MiB' });
    await posted.getByText('at the market price').waitFor();
    await posted.getByRole('button', { name: 'Withdraw' }).click();
    await posted.waitFor({ state: 'detached' });
    await context.close();
  }],
];
