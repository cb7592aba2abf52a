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
    const copy = { lease: '0x01', provider: `0x${'ab'.repeat(20)}`, state: 'current', paid_until: 1_800_000_000 };
    fake.settings = { copies: 2, size_gib: 10 };
    fake.storage = { used_bytes: 4096, copies: [copy, { ...copy, lease: '0x02', state: 'damaged', leaving: 'its provider has lost data' }] };
    const page = await context.newPage();
    await page.route('**/v1/volumes', (route) => route.fulfill({ json: [fake] }));
    await page.route('**/v1/volumes/db/backups', (route) => route.fulfill({ json: fake }));
    await page.goto(`${base}/#/volumes`);
    for (const text of [MARKUP, /Last backup 2 ?m.* ago/, 'Rented copies: 1 of 2', 'has lost data']) await page.getByTestId('volume').getByText(text).waitFor();
    await narrow(page, 'volumes', check);
    const asked = page.waitForRequest('**/v1/volumes/db/backups');
    await page.getByRole('button', { name: 'Back up now' }).click();
    assert.equal((await asked).method(), 'POST');
    await page.close();
  }],
];
