// The members of a private market, which has a node of its own beside the devnet.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { go, narrow } from './page.mjs';

const HERE = ['--listen', '/ip4/127.0.0.1/tcp/0'];

export const members = [
  ['the founder of a private market sees its members, gives a credit and removes one', async ({ page: other, browser, net, check }) => {
    assert.equal(await other.getByRole('link', { name: 'Members' }).count(), 0);
    const [ada, ben] = ['ada', 'ben'].map((name) => join(net.dir, name));
    const context = await browser.newContext();
    try {
      await net.at(ada, 'market', 'create', 'lab', '--name', 'ada', ...HERE);
      const { code } = JSON.parse(await net.at(ada, '-o', 'json', 'market', 'invite', '--name', 'ben', '--this-host'));
      await net.at(ben, 'up', '--invite', code, ...HERE);
      const page = await context.newPage();
      await page.goto(await net.link(ada));
      await go(page, 'Members');
      const row = page.getByTestId('member').filter({ hasText: 'ben' });
      await row.getByText('connected').waitFor();
      await check(page, 'members');
      await narrow(page, 'members', check);
      await row.getByRole('button', { name: 'Credit' }).click();
      await page.getByLabel('Amount').fill('250');
      await page.getByLabel('Each month').check();
      await page.getByRole('button', { name: 'Give' }).click();
      await row.getByText('250').waitFor();
      await row.getByRole('button', { name: 'Remove' }).click();
      await page.getByRole('dialog').getByRole('button', { name: 'Remove' }).click();
      await row.getByText('removed').waitFor();
    } finally {
      await context.close();
      await Promise.allSettled([ada, ben].map((home) => net.at(home, 'node', 'stop')));
    }
  }],
];
