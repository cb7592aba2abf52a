// Usage records, bills, the budget, and deployments.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

import { downloaded, go, narrow, number } from './page.mjs';

const CTK = 10n ** 18n;
const [HOUR, DAY] = [3600, 86_400];
const MARKUP = '<img src=x onerror=alert(1)>';

/** Behind a lease that is over. */
export const bills = [
  ['what both sides have signed of its use is checked by others', async ({ page, net, check }) => {
    await go(page, 'Machines');
    await page.getByRole('link', { name: 'Ended' }).click();
    await page.getByRole('searchbox').fill('web2');
    await page.getByText('No machine matches').waitFor();
    await page.getByRole('searchbox').fill('WEB');
    await check(page, 'ended machines');
    await page.getByRole('link', { name: 'web1' }).click();
    await page.getByRole('link', { name: 'Signed records' }).click();
    await page.getByTestId('record').getByText('agrees').waitFor({ timeout: 30_000 });
    assert((await number(page.getByTestId('cpu'))) > 0);
    const records = await downloaded(page, 'Download with signatures');
    assert.match(await net.sublet('usage', 'verify', records), /nothing was changed or left out/);
    await page.getByRole('button', { name: 'Anchor on chain' }).click();
    await page.getByRole('status').getByText('on the chain now').waitFor();
    const proof = await downloaded(page, 'Download the proof');
    assert.match(await net.sublet('usage', 'verify', proof), /on the chain since/);
    await check(page, 'usage records');
    await narrow(page, 'usage records', check);
  }],

  ['the bill has what it has cost, also for spreadsheets', async ({ page, check, paid }) => {
    await go(page, 'Bills');
    await page.getByLabel('Group by').selectOption('machine');
    const row = page.getByTestId('groups').getByRole('row').filter({ hasText: 'web1' });
    const balance = await number(row.locator('b'));
    assert(Math.abs(balance - paid) < 0.001, `${balance} on the bill, ${paid} was paid`);
    assert(Math.abs((await number(page.getByTestId('spent'))) - paid) < 0.001);
    assert.equal(await number(page.getByTestId('prepaid')), 0);
    assert.match(readFileSync(await downloaded(page, 'Download CSV'), 'utf8'), /^time,charge,amount[^]*,web1,buyer,/);
    assert.match(readFileSync(await downloaded(page, 'Download FOCUS'), 'utf8'), /^BilledCost,[^]*web1/);
    await check(page, 'bills');
    await narrow(page, 'bills', check);
  }],

  ['a fake month counts rent on the days of its use, by project, and keeps prepaid time apart', async ({ context, base, net, check, picture }) => {
    const real = JSON.parse(await net.sublet('-o', 'json', 'lease', 'list')).find(({ ended }) => ended);
    const from = Date.UTC(2026, 10) / 1000;
    const lease = (id, perHour, start, hours, labels) => ({
      ...real,
      id: `0x${String(id).repeat(64)}`,
      rate: String((BigInt(perHour) * CTK) / 3600n),
      started_at: from + start,
      metered_seconds: hours * HOUR,
      labels,
    });
    const now = Math.floor(Date.now() / 1000);
    const leases = [
      // Its first day is October's.
      lease(1, 1, -DAY, 31 * 24, { deployment: 'shop' }),
      lease(2, 6, 9 * DAY + 22 * HOUR, 12, { job: 'frames' }),
      lease(3, 2, 17 * DAY, 96, { project: 'research', team: MARKUP }),
      { ...lease(4, 50, 0, 24, {}), granted: 'view' },
      { ...lease(5, 9, 0, 0, {}), state: 'active', ended: null, started_at: now, funded_until: now + 10 * HOUR },
    ];
    const page = await context.newPage();
    await page.route(/\/v1\/leases(\?|$)/, (route) => route.fulfill({ json: leases }));
    await page.goto(`${base}/#/bills/2026-11`);
    assert.equal(await number(page.getByTestId('spent')), 720 + 72 + 192);
    assert(Math.abs((await number(page.getByTestId('prepaid'))) - 90) < 1);
    const rows = page.getByTestId('groups').locator('tbody tr');
    assert.deepEqual(await rows.locator('td:first-child').allInnerTexts(), ['shop', 'research', 'job frames']);
    await picture(page, 'bills');

    const chart = page.getByRole('slider', { name: 'Spending by day' });
    await chart.press('Home');
    for (let day = 1; day < 10; day += 1) await chart.press('ArrowRight');
    assert.match(await page.getByTestId('tooltip').innerText(), /10 Nov\s+shop\s+24 CTK\s+research\s+0 CTK\s+job frames\s+12 CTK/);
    await page.getByRole('button', { name: 'Table' }).click();
    await page.getByRole('row', { name: '11 Nov 24 CTK 0 CTK 60 CTK' }).waitFor();
    await page.getByLabel('Group by').selectOption('label team');
    assert.equal(await number(rows.filter({ hasText: MARKUP }).locator('b')), 192);
    await check(page, 'a month’s bill');
    await narrow(page, 'a month’s bill', check);
    await page.close();
  }],
];

/** Behind a funded Market. */
export const deployments = [
  ['a deployment is planned first, and then applied', async ({ page, check }) => {
    await go(page, 'Deployments');
    await check(page, 'no deployment');
    await page.getByRole('link', { name: 'New deployment' }).click();
    const file = page.getByLabel('Deployment file');
    const example = await file.inputValue();
    await file.fill(example.replace('sublet.nodes.Machine', 'sublet.nodes.Maschine'));
    await page.getByRole('button', { name: 'Plan' }).click();
    await page.getByRole('alert').getByText('line 6').waitFor();
    await file.fill(example);
    await page.getByRole('button', { name: 'Plan' }).click();
    await page.getByTestId('plan').getByText('12 CTK/h').first().waitFor();
    await check(page, 'plan');
    await narrow(page, 'plan', check);
    await page.getByRole('button', { name: 'Apply' }).click();
    await page.getByRole('heading', { name: 'hello', exact: true }).waitFor();
  }],

  ['it runs, and ends with its machines', async ({ page, check }) => {
    await go(page, 'Deployments');
    await page.getByTestId('deployment').getByRole('link', { name: 'hello' }).click();
    await page.getByTestId('machine').getByText('up', { exact: true }).waitFor({ timeout: 90_000 });
    await page.getByText('running', { exact: true }).waitFor();
    assert((await number(page.getByTestId('rate'))) > 0);
    await check(page, 'deployment');
    await narrow(page, 'deployment', check);
    await page.getByRole('button', { name: 'Destroy' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Destroy' }).click();
    await page.getByText('There is no deployment hello').waitFor({ timeout: 40_000 });
    await go(page, 'Overview');
  }],
];
