// Public addresses, containers and Compose projects.

import assert from 'node:assert/strict';

import { until } from './network.mjs';
import { go, narrow } from './page.mjs';

const MARKUP = '<img src=x onerror=alert(1)>';
const SCRIPT_URL = 'javascript:alert(1)';

const web1 = async (net) => JSON.parse(await net.sublet('-o', 'json', 'lease', 'list')).find((lease) => lease.name === 'web1');
const links = (within) => within.getByRole('link').evaluateAll((all) => all.map((link) => link.getAttribute('href')));

const workload = (name, fields) => ({ name, kind: 'container', state: 'running', addresses: [], domains: [], log: [], log_lines: 0, ...fields });

/** While the machine web1 runs, with port 80 open. */
export const addresses = [
  ['a port gets a public address, which serves its page until it is removed', async ({ page, context, net, check }) => {
    await net.sublet('lease', 'ssh', 'web1', '--', 'mkdir -p /tmp/www && echo it works >/tmp/www/page.txt && httpd -p 80 -h /tmp/www');
    await page.getByRole('link', { name: 'web1' }).click();
    await page.getByLabel('TCP port').fill('81');
    await page.getByRole('button', { name: 'Open the port' }).click();
    await page.getByRole('button', { name: 'Close port 81' }).click();
    await page.getByRole('button', { name: 'Let everybody reach port 81' }).waitFor({ state: 'detached' });
    assert.deepEqual((await web1(net)).ports, [80]);
    await page.getByRole('button', { name: 'Add an address' }).click();
    const form = page.getByRole('dialog');
    // A gateway serves it whichever provider has the machine: not all have an ingress.
    await form.getByRole('combobox', { name: 'Gateway' }).selectOption({ index: 1 });
    await form.getByRole('textbox', { name: 'Domain' }).fill('no domain');
    await form.getByRole('button', { name: 'Add', exact: true }).click();
    await form.getByRole('alert').waitFor();
    await check(page, 'new address');
    await form.getByRole('textbox', { name: 'Domain' }).clear();
    await form.getByRole('button', { name: 'Add', exact: true }).click();
    const address = page.getByTestId('address');
    await address.getByText('ready', { exact: true }).waitFor();
    const [url] = await links(address);
    assert.match(url, /^http:\/\/web1-[\w.-]+\.localhost:\d+/);

    const visitor = await context.newPage();
    const visit = () => visitor.goto(new URL('/page.txt', url).href);
    await until('the machine’s page', 10, async () => (await (await visit()).text()) === 'it works\n');
    await address.getByRole('button', { name: 'Remove' }).click();
    await address.waitFor({ state: 'detached' });
    assert.equal((await visitor.goto(new URL('/page.txt?again', url).href)).status(), 404);
    await visitor.close();
    await go(page, 'Overview');
  }],

  ['a fake list of addresses shows DNS records, and a container’s address cannot be removed', async ({ context, base, net, check }) => {
    const { id } = await web1(net);
    const address = (name, fields) => ({ name, lease: id, port: 80, passthrough: false, urls: [], records: [], ending: false, ...fields });
    const records = [
      { name: 'shop.example.org', type: 'CNAME', value: 'web1-9c1e.apps.example.org' },
      { name: '_sublet.shop.example.org', type: 'TXT', value: `sublet=${'5d0c'.repeat(16)}` },
    ];
    const fake = [
      address('web1', { domain: 'shop.example.org', records, urls: [SCRIPT_URL], problem: MARKUP }),
      address('shop-8080', { port: 8080, workload: 'shop', urls: ['https://shop.apps.example.org'] }),
      address('elsewhere', { lease: `0x${'1'.repeat(64)}` }),
    ];
    const page = await context.newPage();
    await page.route('**/v1/addresses', (route) => route.fulfill({ json: fake }));
    await page.goto(`${base}/#/machine/${id}`);
    const [own, shop] = [0, 1].map((at) => page.getByTestId('address').nth(at));
    await own.getByRole('button', { name: 'Remove' }).waitFor();
    for (const text of ['waiting', MARKUP, SCRIPT_URL, ...records.map(({ value }) => value)]) await own.getByText(text).waitFor();
    assert.deepEqual(await links(own), []);
    assert.deepEqual(await links(shop), ['#/containers', 'https://shop.apps.example.org']);
    assert.equal(await shop.getByRole('button').count(), 0);
    assert.equal(await page.getByTestId('address').count(), 2);
    await narrow(page, 'addresses', check);
    await page.close();
  }],
];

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
