// Usage records, bills, the budget, and deployments.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

import { downloaded, go, narrow, number } from './page.mjs';

/** Behind a lease that is over. */
export const bills = [
  ['what both sides have signed of its use is checked by others', async ({ page, net, check, picture }) => {
    await page.getByRole('button', { name: 'Past machines' }).click();
    await page.getByRole('link', { name: 'web1' }).click();
    await page.getByRole('link', { name: 'What both sides have signed' }).click();
    await page.getByTestId('record').getByText('agrees').waitFor({ timeout: 30_000 });
    assert((await number(page.getByTestId('cpu'))) > 0);
    const records = await downloaded(page, 'Download them with signatures');
    assert.match(await net.sublet('usage', 'verify', records), /nothing was changed or left out/);
    await page.getByRole('button', { name: 'Put them on the chain' }).click();
    await page.getByRole('status').getByText('on the chain now').waitFor();
    const proof = await downloaded(page, 'Download the proof');
    assert.match(await net.sublet('usage', 'verify', proof), /on the chain since/);
    await check(page, 'usage records');
    await picture(page, 'records');
    await narrow(page, 'usage records', check);
  }],

  ['the bill has what it has cost, also for spreadsheets', async ({ page, check, picture, paid }) => {
    await go(page, 'Bills');
    await page.getByLabel('Summed up by').selectOption('machine');
    const row = page.getByTestId('groups').getByRole('row').filter({ hasText: 'web1' });
    const balance = await number(row.locator('b'));
    assert(Math.abs(balance - paid) < 0.001, `${balance} on the bill, ${paid} was paid`);
    assert.match(readFileSync(await downloaded(page, 'Download as CSV'), 'utf8'), /^time,charge,amount[^]*,web1,buyer,/);
    assert.match(readFileSync(await downloaded(page, 'Download for FinOps tools'), 'utf8'), /^BilledCost,[^]*web1/);
    await check(page, 'bills');
    await picture(page, 'bills');
    await narrow(page, 'bills', check);
  }],
];

/** Behind a funded Market. */
export const deployments = [
  ['a deployment is planned first, and then made so', async ({ page, check, picture }) => {
    await go(page, 'Deployments');
    await check(page, 'no deployment');
    await page.getByRole('link', { name: 'New deployment' }).click();
    const file = page.getByLabel('What should run');
    const example = await file.inputValue();
    await file.fill(example.replace('sublet.nodes.Machine', 'sublet.nodes.Maschine'));
    await page.getByRole('button', { name: 'Plan' }).click();
    await page.getByRole('alert').getByText('line 6').waitFor();
    await file.fill(example);
    await page.getByRole('button', { name: 'Plan' }).click();
    await page.getByTestId('plan').getByText('12 CTK/h').first().waitFor();
    await check(page, 'plan');
    await picture(page, 'plan');
    await narrow(page, 'plan', check);
    await page.getByRole('button', { name: 'Make it so' }).click();
    await page.getByRole('heading', { name: 'hello', exact: true }).waitFor();
  }],

  ['it runs, and ends with its machines', async ({ page, check, picture }) => {
    await go(page, 'Deployments');
    await page.getByTestId('deployment').getByRole('link', { name: 'hello' }).click();
    await page.getByTestId('machine').getByText('up', { exact: true }).waitFor({ timeout: 90_000 });
    await page.getByText('running', { exact: true }).waitFor();
    assert((await number(page.getByTestId('rate'))) > 0);
    await check(page, 'deployment');
    await picture(page, 'deployment');
    await narrow(page, 'deployment', check);
    await page.getByRole('button', { name: 'End it' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'End it' }).click();
    await page.getByText('There is no deployment hello').waitFor({ timeout: 40_000 });
    await go(page, 'Overview');
  }],
];
