// The page that starts things.

import assert from 'node:assert/strict';

import { go, number } from './page.mjs';

/** Rents web1, with port 80 open, from the 20 CTK that are free. */
export const renting = [
  ['a machine is rented, and each step is seen', async ({ page, check, picture }) => {
    await go(page, 'Rent');
    await page.getByRole('combobox', { name: 'For', exact: true }).selectOption('10 minutes');
    await page.getByText('More options').click();
    await page.getByLabel('Name').fill('web1');
    await page.getByLabel('Ports to reach').fill('80');
    await check(page, 'rent');
    await picture(page, 'rent');
    await page.getByRole('button', { name: 'Rent it' }).click();
    await page.getByText('Ask providers').waitFor();
    await picture(page, 'progress');
    await page.getByRole('button', { name: 'Terminal' }).waitFor({ timeout: 90_000 });
    await page.getByText('sublet lease ssh web1').waitFor();
  }],
];

/** Starts on the page of bills, after web1 has ended. */
export const overBudget = [
  ['beyond the budget nothing is rented, and no money moves', async ({ page }) => {
    const budget = page.getByTestId('budget');
    await budget.getByRole('button', { name: 'Set a budget' }).click();
    await budget.getByLabel('At most a day').fill('2');
    await budget.getByRole('button', { name: 'Save' }).click();
    await budget.getByRole('button', { name: 'Change it' }).waitFor();
    await go(page, 'Rent');
    // Longer than what is free in the Market lasts: without a budget, there would be a deposit.
    await page.getByRole('combobox', { name: 'For', exact: true }).selectOption('another time…');
    await page.getByLabel('How long').fill('4h');
    await page.getByText('from the wallet into the Market first').waitFor();
    await page.getByRole('button', { name: 'Rent it' }).click();
    await page.getByRole('alert').getByText('the budget is 2 CTK a day').waitFor();
    await go(page, 'Overview');
    assert((await number(page.getByTestId('free'))) < 20, 'a deposit was made');
    await go(page, 'Bills');
    await budget.getByRole('button', { name: 'Remove it' }).click();
    await budget.getByRole('button', { name: 'Set a budget' }).waitFor();
  }],
];

/** After the last check of the balance. */
export const launching = [
  ['what a hostile provider offers changes neither the page nor what is bid', async ({ context, base }) => {
    const page = await context.newPage();
    await page.route('**/v1/offers', async (route) => {
      const offers = await (await route.fetch()).json();
      const one = offers.findLast((offer) => offer.digest);
      const traits = [...one.traits.filter((trait) => !trait.startsWith('region=')), 'region=<img/src=x/onerror=alert(1)>'];
      const hostile = Array.from({ length: 9 }, (_, n) => ({
        ...one,
        traits,
        digest: `0x${n}`,
        provider: `0x${'e'.repeat(40)}`,
        // One that leads the list, and eight that a bid must not reach up to.
        price_per_second: String((BigInt(one.price_per_second) * (n ? 10_000n : 9n)) / 10n),
      }));
      await route.fulfill({ json: [...offers, ...hostile] });
    });
    await page.goto(`${base}/#/rent/%`);
    await page.getByRole('heading', { name: 'Overview' }).waitFor();
    await page.goto(`${base}/#/rent`);
    const most = await number(page.getByText('at most, paid in advance'));
    assert(most > 0 && most < 100, `a bid of ${most} CTK`);
    await page.getByRole('combobox', { name: 'Region' }).selectOption('<img/src=x/onerror=alert(1)>');
    assert.equal(await page.locator('img[src=x]').count(), 0);
    await page.close();
  }],
];
