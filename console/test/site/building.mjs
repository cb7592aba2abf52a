// The site's build and its CID.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cpSync, readFileSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
const root = join(import.meta.dirname, '../../..');

/** Packs the site as a release does, and gives its CAR file to kubo. */
export async function publish(binary, kubo, dir) {
  await run(join(root, 'packaging/site'), [binary, dir]);
  const name = join(dir, readdirSync(dir).find((file) => file.endsWith('.cid')).replace(/\.cid$/, ''));
  await run('tar', ['-xzf', `${name}.tar.gz`, '-C', dir]);
  await kubo.ipfs('dag', 'import', `${name}.car`);
  return { folder: name, cid: readFileSync(`${name}.cid`, 'utf8').trim() };
}

export async function sameCid({ site, kubo, dir }) {
  const copy = join(dir, 'another checkout');
  const sources = (await run('git', ['ls-files', '-co', '--exclude-standard', 'console', 'scripts/console-build', 'scripts/npm-install'], { cwd: root })).stdout;
  for (const file of sources.trim().split('\n')) cpSync(join(root, file), join(copy, file));
  symlinkSync(join(root, 'console/node_modules'), join(copy, 'console/node_modules'));
  await run(join(copy, 'scripts/console-build'), ['--site'], { env: { ...process.env, TZ: 'Pacific/Auckland', NODE_ENV: 'development' } });

  const cidOf = (folder) => kubo.ipfs('add', '-Qr', '--only-hash', '--cid-version', '1', folder);
  assert.equal(await cidOf(site.folder), site.cid, 'kubo and `sublet publish` agree');
  assert.equal(await cidOf(join(copy, 'build/console-site')), site.cid, 'two builds agree');
  const page = readFileSync(join(site.folder, 'index.html'), 'utf8');
  assert.equal(await (await fetch(`${kubo.path(site.cid)}/`)).text(), page, 'the CAR file has the page');
  assert(!page.includes(root), 'the page names no folder of the build');
}
