// A devnet, and a node of its own beside it, as a newcomer would set it up on the command line.

import { spawn, execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync, openSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

const run = promisify(execFile);

export async function until(what, seconds, look) {
  const end = Date.now() + seconds * 1000;
  for (;;) {
    const found = await look().catch(() => undefined);
    if (found) return found;
    if (Date.now() > end) throw new Error(`${what}: not within ${seconds} s`);
    await sleep(100);
  }
}

function freePort() {
  return new Promise((found) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const { port } = server.address();
      server.close(() => found(port));
    });
  });
}

const ended = (child) => child.exitCode !== null || child.signalCode !== null;
const end = (child) => new Promise((done) => (ended(child) ? done() : child.once('exit', done)));

export class Network {
  /** Starts `sublet devnet` and a buyer's node with tokens in its wallet and none in the Market. */
  static async start(binary) {
    const dir = mkdtempSync(join(tmpdir(), 'sublet-console-'));
    const net = new Network();
    Object.assign(net, { binary, dir, home: join(dir, 'you'), port: await freePort() });
    process.on('exit', () => net.kill());
    // On anvil, which plays a browser's wallet and moves the clock. A group of its own: Ctrl-C reaches this program, which ends it.
    net.devnet = spawn(binary, ['devnet', '--anvil', '--output', 'json', '--dir', join(dir, 'net')], {
      detached: true,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    let told = '';
    net.devnet.stdout.setEncoding('utf8').on('data', (text) => (told += text));
    net.facts = await until('the devnet', 90, async () => {
      if (ended(net.devnet)) throw new Error('the devnet has ended');
      return JSON.parse(told);
    });
    await net.sublet('init', '--network', net.facts.network, '--no-passphrase', '--listen', '/ip4/127.0.0.1/tcp/0', '--confirmations', '1', '--poll', '250ms');
    await net.sublet('faucet', '--amount', '50');
    await net.up();
    return net;
  }

  /** The output of a command on this node's home. */
  sublet(...words) {
    return this.at(this.home, ...words);
  }

  /** The same on another home. */
  async at(home, ...words) {
    const { stdout } = await run(this.binary, ['--home', home, ...words], { env: { ...process.env, SUBLET_ALLOW_ROOT: '1' } });
    return stdout.trim();
  }

  /** Starts the node, at the same port each time. */
  async up() {
    const log = openSync(join(this.dir, 'you.log'), 'a');
    this.node = spawn(this.binary, ['--home', this.home, 'node', 'run', '--set', `api.listen=127.0.0.1:${this.port}`], {
      stdio: ['ignore', log, log],
      env: { ...process.env, SUBLET_ALLOW_ROOT: '1', SUBLET_CLOCK_OFFSET_FILE: join(this.dir, 'clock') },
    });
    await until('the node', 30, () => this.sublet('node', 'status'));
  }

  async down() {
    this.node.kill('SIGKILL');
    await end(this.node);
  }

  /** Moves the clock of this node's process. */
  clock(seconds) {
    writeFileSync(join(this.dir, 'clock'), String(seconds));
  }

  /** A link to the console of this node, or of a provider of the devnet. */
  link(home = this.home) {
    return this.at(home, 'console', '--print-url');
  }

  /** The home of a node of the devnet. */
  homeOf(name) {
    return this.facts.homes.find((home) => home.endsWith(`/${name}`));
  }

  /** The home of the provider that runs, or ran, this node's machine of that name. */
  async providerOf(name) {
    const { provider } = JSON.parse(await this.sublet('-o', 'json', 'lease', 'list')).find((lease) => lease.name === name);
    const addresses = await Promise.all(this.facts.homes.map((home) => this.at(home, 'wallet', 'address')));
    const index = addresses.findIndex((address) => address.toLowerCase() === provider.toLowerCase());
    if (index < 0) throw new Error(`${provider} is no provider of the devnet`);
    return this.facts.homes[index];
  }

  async stop() {
    this.node.kill('SIGTERM');
    await end(this.node);
    // It removes machines and chain.
    this.devnet.kill('SIGINT');
    await end(this.devnet);
    rmSync(this.dir, { recursive: true, force: true });
  }

  kill() {
    for (const child of [this.node, this.devnet]) if (child && !ended(child)) child.kill('SIGTERM');
  }
}
