// The site's checks of a feed's offers.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { toHex } from 'viem';
import { privateKeyToAccount } from 'viem/accounts';

import { Book } from '../../src/site/lib/book.ts';
import { domainOf } from '../../src/site/lib/chain.ts';
import { decodeOffer } from '../../src/site/lib/wire.ts';
import { serve } from '../site/servers.mjs';
import { envelope } from '../site/signing.mjs';

const ORDER_OF_CURVE = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;
const NOW = Math.floor(Date.now() / 1000) + 86_400;
const [provider, operator, other] = [1, 2, 3].map((key) => privateKeyToAccount(toHex(key, { size: 32 })));
const network = { chainId: 1n, market: `0x${'22'.repeat(20)}`, salt: `0x${'33'.repeat(32)}` };
const offer = (fields, key = provider, asOperator = false) =>
  envelope(key, domainOf(network), { provider: provider.address, validUntil: NOW, ...fields }, asOperator);
const book = (offerFeeds = []) =>
  new Book({
    network: { ...network, offerFeeds },
    block: async () => ({ time: NOW }),
    accounts: async (makers) => new Map(makers.map((maker) => [maker, { free: 10n ** 18n }])),
    areOperators: async (pairs) => pairs.map(([maker, key]) => maker === provider.address && key === operator.address),
  });

test('offers of a provider and its operator are listed, the cheapest first', async () => {
  const envelopes = [await offer({ bondSeconds: 1_000 }), await offer({ series: 2n ** 63n, pricePerSecond: 5n }, operator, true)];
  const { offers, dropped } = await book().verify([...envelopes, ...envelopes]);
  assert.deepEqual(offers.map(({ series }) => series), [2n ** 63n, 1n]);
  assert.deepEqual(dropped, {});
});

test('each flaw drops an offer, and is counted', async () => {
  const good = await offer({});
  const s = toHex(ORDER_OF_CURVE - BigInt(`0x${good.slice(-68, -4)}`), { size: 32 }).slice(2);
  const twin = `${good.slice(0, -68)}${s}${good.endsWith('1b00') ? '1c' : '1b'}00`;
  for (const [flaw, bad] of [
    ['forged', await offer({}, other)],
    ['forged', await offer({}, operator)],
    ['forged', await envelope(provider, domainOf({ ...network, chainId: 2n }), { validUntil: NOW })],
    ['forged', twin],
    ['forged', `${good.slice(0, -132)}${'00'.repeat(64)}1b00`],
    ['unapproved', await offer({}, other, true)],
    ['expired', await offer({ validUntil: NOW - 1 })],
    ['early', await offer({ validUntil: NOW + 3_631 })],
    ['withdrawn', await offer({ units: 0 })],
    ['unfunded', await offer({ bondSeconds: 1_001 })],
    ['malformed', 'nonsense'],
  ]) {
    assert.deepEqual(await book().verify([bad]), { offers: [], dropped: { [flaw]: 1 } });
  }
});

test('the highest authentic version of a series counts', async () => {
  const [first, second] = [await offer({}), await offer({ seq: 2n })];
  const versions = async (...envelopes) => (await book().verify(envelopes)).offers.map(({ seq }) => seq);
  assert.deepEqual(await versions(first, second), [2n]);
  assert.deepEqual(await versions(second, first), [2n]);
  assert.deepEqual(await versions(first, await offer({ seq: 9n }, other, true)), [1n]);
  assert.deepEqual(await versions(first, await offer({ seq: 2n, units: 0 })), []);
});

test('only the canonical envelope of a valid offer decodes', async () => {
  const good = await offer({});
  assert.equal(decodeOffer(good).offer.unit.memoryMib, 4096);
  const vcpusAt = 2 + 2 * (5 + 20 + 32);
  const cut = Array.from({ length: good.length - 1 }, (_, length) => good.slice(0, length + 1));
  const invalid = [{ traits: ['b=1', 'a=1'] }, { traits: ['a=1', 'a=1'] }, { traits: ['a=\u202e'] }, { traits: ['a=b c'] }, { pricePerSecond: 0n }, { minDuration: 299 }];
  for (const bad of [
    ...cut,
    `${good}00`,
    good.replace('736c0103', '736c0104'),
    `${good.slice(0, vcpusAt)}fb0200${good.slice(vcpusAt + 2)}`,
    ...(await Promise.all(invalid.map((fields) => offer(fields)))),
  ]) {
    assert.equal(decodeOffer(bad), undefined, bad);
  }
});

test('a feed that fails does not hide the others', async () => {
  const offers = [await offer({})];
  const answers = { '/good/offers': { json: { offers, total: 5 } }, '/odd/offers': { json: { offers: [7], total: 1 } } };
  using server = await serve((_, { url }) => answers[url] ?? { status: 503 });
  const listing = await book(['down', 'odd', 'good/'].map((path) => `${server.url}/${path}`)).read();
  assert.deepEqual([listing.offers.length, listing.omitted], [1, 4]);
  assert.match(listing.problems.join('\n'), /HTTP 503\n.*not answered with a list/);
});
