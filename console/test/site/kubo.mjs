// A real IPFS node with its gateway, offline and on loopback.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { until } from '../network.mjs';

export async function startKubo(program, repository) {
  const env = { ...process.env, IPFS_PATH: repository, IPFS_TELEMETRY: 'off' };
  const ipfs = async (...words) => (await promisify(execFile)(program, words, { env })).stdout.trim();
  // This profile has no bootstrap peers, and takes free ports of loopback.
  await ipfs('init', '--profile', 'test', '--empty-repo');
  const daemon = spawn(program, ['daemon', '--offline'], { env, stdio: ['ignore', 'ignore', 'inherit'] });
  const ended = once(daemon, 'exit');
  process.on('exit', () => daemon.kill());
  const gateway = await until('kubo’s gateway', 30, async () => new URL(await readFile(join(repository, 'gateway'), 'utf8')));
  return {
    ipfs,
    path: (cid) => `${gateway.origin}/ipfs/${cid}`,
    subdomain: (cid) => `http://${cid}.ipfs.localhost:${gateway.port}/`,
    async [Symbol.asyncDispose]() {
      daemon.kill();
      await ended;
    },
  };
}
