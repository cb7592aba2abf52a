// Functions.

import assert from 'node:assert/strict';

import { narrow } from './page.mjs';

const MARKUP = '<img src=x onerror=alert(1)>';

export const functions = [
  ['a fake function shows its load and its output as text, and is removed after a question', async ({ context, base, check }) => {
    const page = await context.newPage();
    await page.goto(`${base}/#/functions`);
    await page.getByText('There are no functions').waitFor();
    const api = {
      name: 'api', state: 'running', image: 'my/api:1', address: { urls: ['https://api-9c1e04b7d2a85f36c0e1.apps.example.org'] },
      machines: 3, ready: 2, running: 20, waiting: 4, invocations: { count: 1200, millis: 54_000 }, rejected: 0, spent: String(3n * 10n ** 18n),
    };
    const answers = { '': [api], '/api': api, '/api/logs': [{ machine: 'api-fn-1', lines: [MARKUP] }] };
    for (const [path, json] of Object.entries(answers)) await page.route(`**/v1/functions${path}`, (route) => route.fulfill({ json }));
    for (const text of ['2 of 3 machines ready', '1200 invocations, 45 ms each', '3 CTK spent or prepaid']) await page.getByText(text).waitFor();
    await page.getByRole('button', { name: 'Show output' }).click();
    await page.getByText(`api-fn-1 | ${MARKUP}`).waitFor();
    await narrow(page, 'functions', check);
    await page.getByRole('button', { name: 'Remove' }).click();
    const asked = page.waitForRequest('**/functions/api');
    await page.getByRole('button', { name: 'Remove api and its address' }).click();
    assert.equal((await asked).method(), 'DELETE');
    await page.close();
  }],
];
