// A machine's page.

import assert from 'node:assert/strict';

import { until } from './network.mjs';
import { go, narrow, number } from './page.mjs';

const COLLEAGUE = `0x${'c0'.repeat(20)}`;
const MARKUP = '<img src=x onerror=alert(1)>';
const SCRIPT_URL = 'javascript:alert(1)';

const web1 = async (net) => JSON.parse(await net.sublet('-o', 'json', 'lease', 'list')).find((lease) => lease.name === 'web1');
const links = (within) => within.getByRole('link').evaluateAll((all) => all.map((link) => link.getAttribute('href')));

/** Starts on the page of web1. */
export const terminal = [
  ['a command is typed in the terminal', async ({ page, net, check, picture }) => {
    await page.getByRole('button', { name: 'Terminal' }).click();
    const screen = page.locator('.xterm-rows');
    await until('a prompt', 20, async () => /[#$]/.test(await screen.innerText())).catch(async (error) => {
      const said = await net.sublet('lease', 'ssh', 'web1', '--', 'uname', '-a').catch((error) => error.message);
      throw new Error(`${error.message}: ${await screen.innerText()}; by the command line: ${said}`);
    });
    await page.keyboard.type('uname -a\n');
    await until('its answer', 10, async () => /Linux \S+ \d/.test(await screen.innerText()));
    await check(page, 'machine');
    await picture(page, 'machine');
    await page.getByRole('button', { name: 'Close the terminal' }).click();
    // Its own counters, which the node logs in to read.
    await page.locator('polyline').first().waitFor({ timeout: 20_000 });
  }],
];

/** While web1 runs, with port 80 open. Starts and ends on the overview. */
export const running = [
  ['its provider watches what it uses', async ({ browser, net, check, picture }) => {
    const context = await browser.newContext({ viewport: { width: 1240, height: 860 } });
    const page = await context.newPage();
    // Several providers ask the same price, and only some of them sell storage by themselves.
    const home = await net.providerOf('web1');
    await net.at(home, 'offer', 'post', '--storage', '1GiB', '--price', '0.02/month');
    await page.goto(await net.link(home));
    await go(page, 'Provider');
    await page.getByTestId('lease').getByRole('link').first().click();
    const line = page.locator('polyline').first();
    await line.waitFor();
    const before = await line.getAttribute('points');
    await until('the plot moves', 10, async () => (await line.getAttribute('points')) !== before);
    await check(page, 'usage');
    await picture(page, 'usage');
    await context.close();
  }],

  ['a colleague is let in to the machine, and out again', async ({ page, check }) => {
    await go(page, 'Overview');
    await page.getByRole('link', { name: 'web1' }).click();
    await page.getByRole('button', { name: 'Let somebody in' }).click();
    await page.getByLabel('Account').fill(COLLEAGUE);
    await page.getByLabel('For how long').fill('2h');
    await check(page, 'grant');
    await page.getByRole('dialog').getByRole('button', { name: 'Give these roles' }).click();
    const grant = page.getByTestId('grant');
    await grant.getByText('view,ssh').waitFor({ timeout: 20_000 });
    await grant.getByRole('button', { name: 'Take back' }).click();
    await grant.waitFor({ state: 'detached', timeout: 20_000 });
  }],

  ['its uptime is seen, slot by slot', async ({ page, check, picture }) => {
    // No machine of a devnet is looked at for a day.
    const slots = Array.from({ length: 144 }, (_, n) => ({ at: 1_800_000_000 + n * 600, up: n === 7 ? false : n === 9 ? null : true, latency_ms: 40 }));
    const found = { terms: '99.5', counts_from: 1_800_000_000, uptime: { up: 142, slots: 143 }, credited: 1, slots };
    await page.route('**/uptime', (route) => route.fulfill({ json: found }));
    await page.reload();
    const card = page.getByTestId('uptime');
    await card.getByText('99.3 %').waitFor();
    assert.equal(await card.locator('li.down').count(), 1);
    assert.equal(await card.locator('li').count(), 144);
    await check(page, 'uptime');
    await picture(page, 'uptime');
    await page.unroute('**/uptime');
    await go(page, 'Overview');
  }],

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

/** Ends web1, and leaves its cost in `given.paid`. Starts and ends on the overview. */
export const ending = [
  ['the lease is ended, and the money is back', async (given) => {
    const { page } = given;
    await page.getByRole('link', { name: 'web1' }).click();
    await page.getByRole('button', { name: 'End the lease' }).click();
    await page.getByText('comes back to you').waitFor();
    await page.getByRole('dialog').getByRole('button', { name: 'End the lease' }).click();
    await page.getByTestId('reason').getByText('closed by its buyer').waitFor({ timeout: 30_000 });
    const [back, paid] = [await number(page.getByTestId('refunded')), await number(page.getByTestId('cost'))];
    await go(page, 'Overview');
    await until(`${20 - paid} CTK are free`, 10, async () => Math.abs((await number(page.getByTestId('free'))) - (20 - paid)) < 0.001);
    assert(back > 0 && paid > 0 && paid < 1, `${back} came back, ${paid} was paid`);
    given.paid = paid;
  }],

  ['a bond that its provider has lost is not what a machine has cost', async ({ context, base, net, paid }) => {
    const { id, bond } = JSON.parse(await net.sublet('-o', 'json', 'lease', 'list')).find((lease) => lease.name === 'web1');
    assert(BigInt(bond) > 0n);
    const lost = (lease) => ({ ...lease, ended: { ...lease.ended, burned: bond, bond_to_provider: '0' } });
    const page = await context.newPage();
    await page.route(/\/v1\/leases(\?|$)/, async (route) => route.fulfill({ json: (await (await route.fetch()).json()).map(lost) }));
    await page.goto(`${base}/#/machine/${id}`);
    assert.equal(await number(page.getByTestId('cost')), paid);
    await page.close();
  }],
];
