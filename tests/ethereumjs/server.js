#!/usr/bin/env node
// A development chain on EthereumJS, called as anvil is:
//   server.js --port N [--block-time SECONDS] [--hardfork amsterdam] [--gas-limit GAS]
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { parseArgs } from 'node:util';
import { Chain, Refusal } from './chain.js';
import { methods } from './methods.js';

const text = (value) => ({ type: 'string', default: value });
const { values: options } = parseArgs({
  options: {
    port: text('8545'),
    'block-time': text('1'),
    hardfork: text('amsterdam'),
    'gas-limit': text('60000000'),
    // Accepted and not used.
    host: text(),
    accounts: text(),
    'cache-path': text(),
    'max-persisted-states': text(),
    silent: { type: 'boolean' },
  },
});

const chain = await Chain.create({ hardfork: options.hardfork, gasLimit: BigInt(options['gas-limit']) });
const known = new Map(Object.entries(methods(chain)));

let queue = Promise.resolve();
/** Runs `work` after all that came before it. */
function inTurn(work) {
  const done = queue.then(work);
  queue = done.catch(() => {});
  return done;
}

async function answer({ id, method, params }) {
  try {
    if (!known.has(method)) throw new Refusal(`the method ${method} does not exist`, -32601);
    return { jsonrpc: '2.0', id, result: await inTurn(() => known.get(method)(...(params ?? []))) };
  } catch (error) {
    const { code, data } = error instanceof Refusal ? error : new Refusal();
    return { jsonrpc: '2.0', id, error: { code, message: error.message, data } };
  }
}

const quantities = (_, value) => (typeof value === 'bigint' ? `0x${value.toString(16)}` : value);

const server = createServer(async (request, response) => {
  const body = await json(request).catch(() => null);
  if (!body) return response.writeHead(400).end();
  const answers = await (Array.isArray(body) ? Promise.all(body.map(answer)) : answer(body));
  response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(answers, quantities));
});
// A client must not find its connection closed just as it sends.
server.keepAliveTimeout = 0;
server.listen(Number(options.port), '127.0.0.1');
setInterval(() => inTurn(() => chain.mine()), Number(options['block-time']) * 1000);
