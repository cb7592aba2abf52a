// What the site shows, and refuses, without a wallet's signature.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

import { formatEther, toHex, zeroHash } from 'viem';

import { until } from '../network.mjs';
import { go } from '../page.mjs';
import { HOSTILE_TRAIT } from './market.mjs';
import { serve } from './servers.mjs';
import { envelope, signedFile } from './signing.mjs';
import { visit, walletOf } from './visit.mjs';

/** A name that the browser resolves to loopback, and does not count as a secure context. */
export const PLAIN_HOST = 'plain.test';

const offersShow = (page) => page.getByTestId('offer').first().waitFor();
const cells = (row) => row.getByRole('cell').allInnerTexts();
const refusal = (page, said) => page.getByRole('alert').filter({ hasText: said }).waitFor();

async function paste(page, text) {
  await page.getByLabel('Or paste its contents').fill(text);
  await page.getByRole('button', { name: 'Open' }).click();
}

export async function loadsAnywhere({ browser, kubo, site, market, linked, servers, inspect }) {
  await visit(browser, linked, async (page) => {
    await offersShow(page);
    await go(page, 'Network');
    await page.reload();
    await page.getByText(site.cid).waitFor();
    await inspect(page, 'network');
  });

  const query = new URLSearchParams({ network: linked.file, publisher: market.publisher });
  await visit(browser, { ...linked, url: `${kubo.subdomain(site.cid)}#/?${query}` }, offersShow);

  const index = join(site.folder, 'index.html');
  await visit(browser, { url: pathToFileURL(index).href, allowed: servers }, async (page) => {
    await inspect(page, 'choose');
    await page.getByLabel('Network file').setInputFiles(market.file);
    await offersShow(page);
  });

  using plain = await serve(() => ({ headers: { 'content-type': 'text/html' }, body: readFileSync(index) }));
  await visit(browser, { url: `http://${PLAIN_HOST}:${plain.port}/some/folder/`, allowed: servers }, async (page) => {
    assert.equal(await page.evaluate(() => crypto.subtle), undefined);
    await paste(page, market.text);
    await offersShow(page);
  });
}

export function showsTheMarket({ browser, market, linked, inspect }) {
  return visit(browser, linked, async (page) => {
    const { lease, publisher } = market;
    assert.equal(await page.getByTestId('publisher').innerText(), publisher);
    await until('the offers are those of the peer’s book', 30, async () => (await page.getByTestId('offer').count()) === (await market.envelopes()).length);
    assert((await page.getByTestId('offer').count()) >= 5);
    await inspect(page, 'offers');

    await page.getByLabel('Filter').fill('note=');
    assert.match(await page.getByTestId('offer').innerText(), /1 vCPU · 128 MiB.*12\.6 CTK\/h/s);
    await page.getByTestId('offer').getByRole('link', { name: 'Rent' }).click();
    const ben = await market.net.at(market.net.homeOf('ben'), 'wallet', 'address');
    await page.getByText(`sublet rent --provider ${ben} --vcpus 1 --memory 128MiB --disk 1GiB`).waitFor();
    await page.getByText(`sublet up --network network.json --publisher ${publisher}`).waitFor();
    const [saved] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name: 'Download network.json' }).click()]);
    assert.equal(readFileSync(await saved.path(), 'utf8'), market.text);
    await inspect(page, 'rent');

    await go(page, 'Prices');
    const price = `${Number(Number(formatEther(lease.rate * 3600n)).toFixed(3))} CTK/h`;
    assert.equal(await page.getByTestId('median').innerText(), price);
    assert.match((await cells(page.getByTestId('trade'))).join('|'), new RegExp(`${lease.provider.slice(-4)}\\|active.*\\|${price}`));
    await inspect(page, 'prices');

    await go(page, 'Providers');
    const [, leases, buyers, , failures] = await cells(page.getByTestId('provider').filter({ has: page.getByTitle(lease.provider) }));
    assert.deepEqual([leases, buyers, failures], ['1', '1', '0']);
    assert((await page.getByTestId('provider').count()) >= 5);
    await inspect(page, 'providers');
  });
}

export async function refusesForgedOffers({ browser, market, unlinked }) {
  const { chain } = market;
  const [provider, operator, other] = [await chain.newAccount(), await chain.newAccount(), await chain.newAccount()];
  await chain.write(provider, 'setOperator', operator.address, true);
  const now = await chain.now();
  const offer = (key, series, trait, more) =>
    envelope(key, chain.domain, { provider: provider.address, series, traits: [trait], validUntil: now + 600n, ...more }, key !== provider);
  const real = (await market.envelopes()).find((one) => one.includes(toHex(HOSTILE_TRAIT).slice(2)));
  const offers = [
    real,
    real.replace(toHex('bold').slice(2), toHex('fake').slice(2)),
    await offer(provider, 1n, 'case=old'),
    await offer(operator, 1n, 'case=approved', { seq: 2n }),
    await offer(other, 2n, 'case=unapproved'),
    await offer(provider, 3n, 'case=expired', { validUntil: now - 1n }),
    await offer(provider, 4n, 'case=unfunded', { bondSeconds: 600 }),
    '0x736c',
  ];
  using feed = await serve(() => ({ json: { offers, total: offers.length } }));
  await visit(browser, { ...unlinked, allowed: [...unlinked.allowed, `${feed.url}/offers`] }, async (page) => {
    await paste(page, signedFile({ ...market.network, offer_feeds: [feed.url] }));
    await offersShow(page);
    const shown = await page.getByTestId('offer').allTextContents();
    assert.deepEqual(shown.map((row) => /case=[a-z]+|bold|fake/.exec(row)[0]), ['case=approved', 'bold']);
    const dropped = await page.getByTestId('dropped').innerText();
    for (const why of ['1 with a false signature', '1 signed by a key', '1 replaced', '1 expired', '1 without funds', '1 malformed']) assert(dropped.includes(why), dropped);

    await chain.write(provider, 'setOperator', operator.address, false);
    await page.getByText('2 signed by a key').waitFor();
  });
}

export async function refusesChangedFiles({ browser, market, linked, unlinked, inspect }) {
  const { network, text } = market;
  const { deployment } = network;
  // Nothing is requested for a file that is not verified.
  await visit(browser, { ...unlinked, allowed: [] }, async (page) => {
    await paste(page, text.replace(deployment.market, deployment.token));
    await refusal(page, `is not what ${market.publisher} has signed`);
    await inspect(page, 'refused');
  });
  const other = JSON.parse(signedFile(network)).publisher;
  await visit(browser, { url: `${linked.url}&publisher=${other}`, allowed: [linked.file] }, (page) => refusal(page, `not by ${other}`));

  using closed = await serve(() => ({ headers: {}, json: { result: '0x1' } }));
  await visit(browser, { ...unlinked, allowed: [...unlinked.allowed, closed.url] }, async (page) => {
    for (const [fields, said, more] of [
      [{ chain_id: 5 }, `serves chain ${deployment.chain_id}, not chain 5`],
      [{ code_hashes: { ...deployment.code_hashes, market: zeroHash } }, 'The code at'],
      [{ salt: zeroHash }, 'signing domain'],
      [{ decimals: 6 }, 'number of decimals'],
      [{ chain_id: 2 ** 48 + 1 }, /CORS.*looks like a private market/, { rpc_urls: [closed.url] }],
    ]) {
      await paste(page, signedFile({ ...network, ...more, deployment: { ...deployment, ...fields } }));
      await refusal(page, said);
    }
  });
}

export async function keepsTextAsText({ browser, market, unlinked }) {
  const { network } = market;
  const markup = '<img src=x onerror=document.title=1><b>bold</b>';
  const wallet = walletOf(market.chain, market.buyer, markup);
  using rude = await serve(() => ({ json: { error: { message: `${markup}\u202e \`sublet wallet send\`` } } }));
  await visit(browser, { ...unlinked, wallet, allowed: [...unlinked.allowed, rude.url] }, async (page) => {
    async function isText(text) {
      await page.getByText(text).first().waitFor();
      assert.equal(await page.locator('body :is(img, marquee), b:text-is("bold")').count(), 0);
      assert.notEqual(await page.title(), '1');
    }
    await paste(page, signedFile({ ...network, rpc_urls: [rude.url] }));
    await isText(`${markup} 'sublet wallet send'`);
    assert(!(await page.getByRole('alert').innerText()).includes('\u202e'));

    await paste(page, signedFile({ ...network, name: markup }));
    await refusal(page, 'name is missing or invalid');

    await paste(page, signedFile({ ...network, deployment: { ...network.deployment, symbol: '<marquee><img>' } }));
    await page.getByTestId('offer').filter({ hasText: HOSTILE_TRAIT }).getByText('All traits').click();
    await isText(HOSTILE_TRAIT);
    await isText('12.6 <marquee><img>/h');
    await go(page, 'Account');
    await page.getByRole('button', { name: 'I trust' }).click();
    await isText(`Connect ${markup}`);
  });
}
