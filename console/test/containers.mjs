// Containers and Compose projects.

import assert from 'node:assert/strict';

import { go, narrow } from './page.mjs';

const MARKUP = '<img src=x onerror=alert(1)>';
const SCRIPT_URL = 'javascript:alert(1)';

const links = (within) => within.getByRole('link').evaluateAll((all) => all.map((link) => link.getAttribute('href')));

const workload = (name, fields) => ({ name, kind: 'container', state: 'running', addresses: [], domains: [], log: [], log_lines: 0, ...fields });

export const containers = [
  ['without containers, the page shows the command that starts one', async ({ page }) => {
    await go(page, 'Containers');
    await page.getByText('sublet run -d').waitFor();
    await go(page, 'Overview');
  }],

  // A real container takes many minutes to start on an emulated machine.
  ['a fake list of containers is shown as text; one exits, and one is removed', async ({ context, base, check }) => {
    const lease = `0x${'1'.repeat(64)}`;
    const urls = ['https://shop.apps.example.org', SCRIPT_URL];
    const shop = workload('shop', { kind: 'compose', lease, addresses: urls, problem: MARKUP, log: [`built ${MARKUP}`] });
    let fake = [workload('job'), shop];
    const removed = [];
    const page = await context.newPage();
    await page.route('**/v1/workloads', (route) => route.fulfill({ json: fake }));
    await page.route('**/v1/workloads/job', (route) => route.fulfill({ json: workload('job', { state: 'ended', exit_code: 3, log: ['no input'] }) }));
    await page.route('**/v1/workloads/shop', (route) => {
      removed.push(route.request().method());
      fake = [];
      return route.fulfill({ json: { ...shop, state: 'ended' } });
    });
    await page.goto(`${base}/#/containers`);
    const card = (name) => page.getByTestId('container').filter({ has: page.getByRole('heading', { name }) });
    for (const text of ['running', 'Compose project', SCRIPT_URL, MARKUP, `built ${MARKUP}`]) {
      await card('shop').getByText(text, { exact: true }).waitFor();
    }
    assert.deepEqual(await links(card('shop')), [`#/machine/${lease}`, '#/deployment/shop', urls[0]]);

    fake = [shop];
    await narrow(page, 'containers', check);
    for (const text of ['exit code 3', 'no input']) await card('job').getByText(text).waitFor();

    await card('shop').getByRole('button', { name: 'Remove' }).click();
    await page.getByRole('dialog').getByText('disk is deleted').waitFor();
    assert.deepEqual(removed, []);
    await page.getByRole('dialog').getByRole('button', { name: 'Remove' }).click();
    await card('shop').waitFor({ state: 'detached' });
    assert.deepEqual(removed, ['DELETE']);
    await page.close();
  }],

  ['a token needs the scope trade to get the button of a fake container', async ({ context, base, net }) => {
    for (const [scope, buttons] of [['trade', 1], ['read', 0]]) {
      const token = await net.sublet('token', 'create', '--name', `console-${scope}`, '--scope', scope, '--expires', '1h');
      const page = await context.newPage();
      await page.setExtraHTTPHeaders({ authorization: `Bearer ${token}` });
      // The list comes after the node's answer about the scope, so the buttons are final once it is shown.
      const refused = page.waitForResponse('**/v1/tokens').then((response) => response.finished());
      await page.route('**/v1/workloads', (route) => refused.then(() => route.fulfill({ json: [workload('job')] })));
      await page.goto(`${base}/#/containers`);
      await page.getByTestId('container').waitFor();
      assert.equal(await page.getByTestId('container').getByRole('button').count(), buttons, scope);
      await page.close();
    }
  }],
];
