// One visit of the site in a new browser profile, with a record of all that it requests.

import assert from 'node:assert/strict';
import { mkdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';

import { toHex } from 'viem';

import { DESKTOP, narrow } from '../page.mjs';

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
// The schemes differ only in their colours.
const AXE_RULES = { dark: ['color-contrast', 'link-in-text-block'], light: ['wcag2a', 'wcag2aa', 'wcag21aa', 'wcag22aa'] };
const PICTURES = join(import.meta.dirname, '../../../reports/site');

/** What an extension would put into each page. */
function inject(name) {
  async function request({ method, params }) {
    const { result, error } = await window.wallet(method, params);
    if (error) throw error;
    return result;
  }
  const detail = Object.freeze({ info: { uuid: 'a', name, icon: 'https://wallet.invalid/icon.png', rdns: 'test.wallet' }, provider: { request } });
  addEventListener('eip6963:requestProvider', () => dispatchEvent(new CustomEvent('eip6963:announceProvider', { detail })));
}

/** A wallet that signs with `account`. It starts on another chain, and switches while `switches` is set. */
export function walletOf(chain, account, name = 'Test Wallet') {
  const wallet = { name, chainId: '0x1', switches: true, asked: [] };
  const methods = {
    eth_requestAccounts: () => [account.address.toLowerCase()],
    eth_chainId: () => wallet.chainId,
    wallet_switchEthereumChain({ chainId }) {
      if (!wallet.switches) throw Object.assign(new Error('unknown chain'), { code: 4902 });
      wallet.chainId = chainId;
    },
    eth_sendTransaction({ from, to, data, chainId }) {
      assert.deepEqual([from, chainId], [account.address, toHex(chain.domain.chainId)]);
      return chain.walletOf(account).sendTransaction({ to, data, chain: null });
    },
  };
  wallet.answer = async (method, params) => {
    wallet.asked.push(method);
    try {
      return { result: await (methods[method] ? methods[method](params?.[0]) : chain.client.request({ method, params })) };
    } catch ({ code, message, cause }) {
      return { error: { code, message, data: cause?.data } };
    }
  };
  return wallet;
}

/**
 * Opens `url` and runs `use(page)`. Fails if the page throws, breaks its own policy, stores anything, or requests anything but
 * itself and `allowed`.
 */
export async function visit(browser, { url, allowed, wallet }, use) {
  await using context = await browser.newContext({ viewport: DESKTOP });
  const problems = [];
  const expected = [url.split('#')[0], ...allowed].map((one) => new URL(one).href);
  context.on('request', (request) => expected.includes(request.url().split('#')[0]) || problems.push(`a request for ${request.url()}`));
  context.on('weberror', (error) => problems.push(String(error.error())));
  context.on('console', (message) => /Content Security Policy/.test(message.text()) && problems.push(message.text()));
  if (wallet) {
    await context.exposeFunction('wallet', wallet.answer);
    await context.addInitScript(inject, wallet.name);
  }
  const page = await context.newPage();
  page.setDefaultTimeout(20_000);
  await page.goto(url);
  try {
    await use(page);
  } catch (error) {
    throw new Error(`${error.message}\n${problems.join('\n')}\nthe page: ${await page.locator('body').innerText()}`, { cause: error });
  }
  assert.deepEqual(problems, []);
  assert.equal(await page.evaluate(() => localStorage.length + sessionStorage.length), 0);
}

/** Adds axe-core's serious findings at both widths to `findings`. With GALLERY=1, it also takes pictures. */
export async function inspect(page, name, findings) {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(`${axe}; undefined`);
  async function check(_, what, schemes) {
    for (const colorScheme of schemes) {
      await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
      const options = { runOnly: AXE_RULES[colorScheme], resultTypes: ['violations'] };
      const violations = await page.evaluate(async (given) => (await window.axe.run(document, given)).violations, options);
      const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
      findings.push(...serious.map(({ id, nodes }) => `${what}, ${colorScheme}: ${id} at ${nodes[0].html.slice(0, 160)}`));
    }
    if (!process.env.GALLERY) return;
    mkdirSync(PICTURES, { recursive: true });
    await page.screenshot({ path: join(PICTURES, `${what.replaceAll(' ', '-')}.png`), fullPage: true });
  }
  await check(page, name, ['dark', 'light']);
  await narrow(page, name, (_, what) => check(page, what, ['light']));
}
