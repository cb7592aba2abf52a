// Volumes.

import assert from 'node:assert/strict';

import { go, narrow } from './page.mjs';

const MARKUP = '<img src=x onerror=alert(1)>';

export const volumes = [
  ['a new volume is listed without a backup', async ({ page, net }) => {
    await go(page, 'Volumes');
    await page.getByText('There are no volumes').waitFor();
    await net.sublet('volume', 'create', 'photos');
    await page.getByTestId('volume').getByText('No backup yet').waitFor();
    await go(page, 'Overview');
  }],

  ['a fake mounted volume shows its last backup and its problem as text, and is backed up', async ({ context, base, check }) => {
    const backups = [{ id: 'ab', at: 1, bytes: 2048, sent: 1 }];
    const fake = { name: 'db', state: 'attached', repository: `/${'long'.repeat(30)}/db`, backups, backup_age: 120, problem: MARKUP };
    const page = await context.newPage();
    await page.route('**/v1/volumes', (route) => route.fulfill({ json: [fake] }));
    await page.route('**/v1/volumes/db/backups', (route) => route.fulfill({ json: fake }));
    await page.goto(`${base}/#/volumes`);
    for (const text of [MARKUP, /Last backup 2 ?m.* ago/]) await page.getByTestId('volume').getByText(text).waitFor();
    await narrow(page, 'volumes', check);
    const asked = page.waitForRequest('**/v1/volumes/db/backups');
    await page.getByRole('button', { name: 'Back up now' }).click();
    assert.equal((await asked).method(), 'POST');
    await page.close();
  }],
];
