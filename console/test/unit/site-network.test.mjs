// The site's reading of network files. network.json is one that `sublet devnet` has written.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { fetchNetwork, readNetwork } from '../../src/site/lib/network.ts';
import { serve } from '../site/servers.mjs';
import { signedFile } from '../site/signing.mjs';

const text = readFileSync(new URL('network.json', import.meta.url), 'utf8');
const { network, publisher, signature } = JSON.parse(text);
const deployed = (fields) => ({ ...network, deployment: { ...network.deployment, ...fields } });

async function acceptsOnlyTheSigned() {
  assert.equal((await readNetwork(text, publisher)).market.toLowerCase(), network.deployment.market);
  const other = JSON.parse(signedFile(network)).publisher;
  const changes = [['127.0.0.1', '127.0.0.2'], ['"block": 3', '"block": 4'], [publisher, other], [signature, '00'], [publisher, '\u202enobody']];
  for (const [from, to] of changes) await assert.rejects(readNetwork(text.replace(from, to)), /^[^\u202e]*is not what [^\u202e]* has signed/);
  await assert.rejects(readNetwork(text, other), new RegExp(`signed by ${publisher}, not by ${other}`));
}

test('only what its publisher has signed is read', acceptsOnlyTheSigned);

test('the same holds without WebCrypto', async (t) => {
  t.mock.getter(crypto, 'subtle', () => undefined);
  await acceptsOnlyTheSigned();
});

test('a byte order mark and other line ends do no harm', async () => {
  assert.equal((await readNetwork(`\ufeff${text.replaceAll('\n', '\r\n')}`)).name, 'devnet');
});

test('numbers above 2^53 keep their digits', async () => {
  const file = signedFile(deployed({ chain_id: JSON.rawJSON('18446744073709551557') }));
  assert.equal((await readNetwork(file)).chainId, 18446744073709551557n);
  await assert.rejects(readNetwork(file.replace('18446744073709551557', '18446744073709551556')), /has signed/);
});

test('fields of later releases are signed too', async () => {
  const file = signedFile({ ...network, later: [{ name: 'one', share: JSON.rawJSON('1.0') }] });
  assert.equal((await readNetwork(file)).name, 'devnet');
  await assert.rejects(readNetwork(file.replace('"one"', '"two"')), /has signed/);
});

test('a signed file with an invalid value is refused by its name', async () => {
  for (const [wrong, said] of [
    [{ ...network, name: '<b>net</b>' }, /name is missing or invalid/],
    [{ ...network, rpc_urls: [] }, /rpc_urls/],
    [{ ...network, offer_feeds: ['file:///feed'] }, /offer_feeds/],
    [{ ...network, faucet: 'javascript:alert(1)' }, /faucet/],
    [deployed({ symbol: 'C\u202eTK' }), /symbol/],
    [deployed({ decimals: 19 }), /decimals/],
    [deployed({ block: '3' }), /block/],
    [deployed({ params: { hold: 60, notice: 5 } }), /version 1 of the Market/],
  ]) {
    await assert.rejects(readNetwork(signedFile(wrong)), said);
  }
  for (const other of ['', '{}', 'null', '<html>', `{"a":"${'x'.repeat(70_000)}"}`]) await assert.rejects(readNetwork(other), /is not a network file/);
});

test('a link leads to one bounded download', async () => {
  const answers = { '/a/n.json': { body: text }, '/moved': { status: 302, headers: { location: '/a/n.json' } }, '/large': { body: ' '.repeat(70_000) } };
  using server = await serve((_, { url }) => answers[url] ?? { status: 404 });
  const from = (link) => fetchNetwork(link, `${server.url}/a/`);
  assert.equal((await from('n.json')).publisher, publisher);
  await assert.rejects(from('/moved'), /redirects/);
  await assert.rejects(from('/large'), /more than 65536 bytes/);
  await assert.rejects(from('/none'), /HTTP 404/);
  await assert.rejects(from('data:,{}'), /has no HTTP URL/);
});
