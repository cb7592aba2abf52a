// Batch jobs.

import assert from 'node:assert/strict';

import { narrow } from './page.mjs';

const MARKUP = '<img src=x onerror=alert(1)>';
const tokens = (count) => String(BigInt(count) * 10n ** 18n);

export const jobs = [
  ['a fake paused job shows its progress and its failures as text, and goes on with a higher budget', async ({ context, base, check }) => {
    const page = await context.newPage();
    await page.goto(`${base}/#/jobs`);
    await page.getByText('There are no jobs').waitFor();
    const running = { name: 'frames', state: 'running', out: '/srv/frames', tasks: 900, done: 300, failed: 0, leases: 8, machines: 7, seconds_left: 840, spent: tokens(6), budget: tokens(20), avoided: [] };
    const paused = { ...running, name: 'clips', state: 'paused', out: '/srv/clips', done: 780, failed: 1, leases: 0, seconds_left: null, spent: tokens(20), problem: 'the rest of its budget pays for no machine' };
    const answers = { '': [running, paused], '/clips/tasks?*': [{ number: 0, name: 'a', problem: MARKUP }], '/clips/tasks/a/log': { text: `log ${MARKUP}` }, '/clips/retry': paused };
    for (const [path, json] of Object.entries(answers)) await page.route(`**/v1/jobs${path}`, (route) => route.fulfill({ json }));
    for (const text of ['780 of 900 done, 1 failed', '7 of 8 machines up', '6 of 20 CTK spent']) await page.getByText(text).waitFor();
    await page.getByRole('button', { name: 'Show the first failures' }).click();
    await page.getByText(`a: ${MARKUP}`).click();
    await page.getByText(`log ${MARKUP}`).waitFor();
    await narrow(page, 'jobs', check);
    await page.getByLabel('Add to its budget').fill('5');
    const asked = page.waitForRequest('**/retry');
    await page.getByRole('button', { name: 'Run the other 120' }).click();
    assert.deepEqual((await asked).postDataJSON(), { budget: tokens(25) });
    await page.close();
  }],
];
