// `scripts/site-test`: the console without a node, in a real browser, from kubo's gateway, over a real devnet. Each case writes a
// row to reports/open/. GALLERY=1: also pictures of every inspected page, at both widths, in reports/site/.

import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { chromium, selectors } from 'playwright-core';

import { PLAIN_HOST, keepsTextAsText, loadsAnywhere, refusesChangedFiles, refusesForgedOffers, showsTheMarket } from './site/browsing.mjs';
import { publish, sameCid } from './site/building.mjs';
import { startKubo } from './site/kubo.mjs';
import { startMarket } from './site/market.mjs';
import { asksBeforeTheWallet, freesStuckLeases, recoversFunds } from './site/paying.mjs';
import { inspect } from './site/visit.mjs';

const REPORTS = join(import.meta.dirname, '../../reports/open');
/** The pages and dialogs that the cases give to axe-core. */
const INSPECTED = 14;
const inspected = new Set();
const findings = [];

function isAccessible() {
  assert.deepEqual(findings, []);
  assert.equal(inspected.size, INSPECTED, 'every page was inspected');
}

const CASES = [
  ['cid', 'two builds of the site have one CID, on which sublet and kubo agree', sameCid],
  ['loads', 'the site loads from both kinds of gateway, a folder and plain HTTP, and requests nothing else', loadsAnywhere],
  ['market', 'the site shows live offers, prices and providers’ records', showsTheMarket],
  ['forged-offer', 'the site drops forged offers', refusesForgedOffers],
  ['changed-file', 'the site refuses a network file that is changed, or that the chain contradicts', refusesChangedFiles],
  ['text', 'hostile text stays text on the site', keepsTextAsText],
  ['consent', 'the site uses a wallet only after a confirmation, and only on the market’s chain', asksBeforeTheWallet],
  ['funds', 'the site deposits, tops up, closes and withdraws while the buyer’s node is off', recoversFunds],
  ['stuck-leases', 'the site aborts and finishes leases, even one whose logs are pruned', freesStuckLeases],
  ['accessibility', 'axe-core finds nothing serious on the site', isAccessible],
];

const record = (file, name, verdict) => writeFileSync(join(REPORTS, `site-${file}.json`), `${JSON.stringify({ name, verdict })}\n`);
const secondsSince = (start) => ((performance.now() - start) / 1000).toFixed(1).padStart(6);

/** What the cases use. All of it ends with `stack`. */
async function setUp(stack) {
  const { SUBLET_BIN: binary, IPFS: program } = process.env;
  const dir = stack.use(mkdtempDisposableSync(join(tmpdir(), 'sublet-site-'))).path;
  const kubo = stack.use(await startKubo(program, join(dir, 'ipfs')));
  const site = await publish(binary, kubo, join(dir, 'release'));
  const market = await startMarket(binary, site.cid, stack);
  // No other name resolves, so a faulty page reaches nothing outside this host.
  const names = `MAP ${PLAIN_HOST} 127.0.0.1, MAP *.localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1`;
  const args = ['--no-sandbox', '--disable-gpu', '--no-proxy-server', `--host-resolver-rules=${names}`];
  const browser = stack.use(await chromium.launch({ executablePath: '/usr/bin/chromium', args }));

  const servers = [...market.network.rpc_urls, ...market.network.offer_feeds.map((feed) => `${feed}/offers`)];
  const unlinked = { url: `${kubo.path(site.cid)}/`, allowed: servers };
  const fileCid = await kubo.ipfs('add', '-Q', '--cid-version', '1', market.file);
  const file = kubo.path(fileCid);
  const linked = { url: `${unlinked.url}#/?network=/ipfs/${fileCid}`, allowed: [...servers, file], file };
  return { dir, kubo, site, market, browser, servers, linked, unlinked, inspect: (page, name) => (inspected.add(name), inspect(page, name, findings)) };
}

selectors.setTestIdAttribute('data-test');
mkdirSync(REPORTS, { recursive: true });
// A run that ends early leaves no row of an earlier one.
for (const [file, name] of CASES) record(file, name, 'failed');
// Exiting ends the programs that the test has started.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

await using stack = new AsyncDisposableStack();
const given = await setUp(stack);
console.log(`${secondsSince(0)} s  the site is ${given.site.cid}, and the buyer’s node is off`);
for (const [file, name, run] of CASES) {
  const start = performance.now();
  try {
    await run(given);
    record(file, name, 'passed');
    console.log(`${secondsSince(start)} s  ${name}`);
  } catch (error) {
    console.error(`FAILED  ${name}: ${error.stack}`);
    process.exitCode = 1;
  }
}
console.log(`site: ${process.exitCode ? 'failed' : 'ok'} after ${secondsSince(0).trim()} s; rows: reports/open`);
