// Small HTTP servers on loopback, which stand for other people's.

import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

const CORS = { 'access-control-allow-origin': '*', 'access-control-allow-headers': 'content-type' };

/** Serves what `answer(body, request)` gives: `{ json }` or `{ body }`, with an optional `status` and `headers`. */
export async function serve(answer) {
  const server = createServer(async (request, response) => {
    if (request.method === 'OPTIONS') return response.writeHead(204, CORS).end();
    try {
      const { status = 200, headers = CORS, json, body = JSON.stringify(json) } = await answer(await text(request), request);
      response.writeHead(status, headers).end(body);
    } catch (error) {
      response.writeHead(500, CORS).end(error.message);
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address();
  return { url: `http://127.0.0.1:${port}`, port, [Symbol.dispose]: () => server.close().closeAllConnections() };
}

/** The whole answer of a JSON-RPC endpoint. */
export async function ask(url, method, params = []) {
  const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method, params });
  return (await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body })).json();
}

/** A public endpoint in front of `upstream`, which serves the logs of at most `limits.span` blocks, from `limits.first` on. */
export function limitedEndpoint(upstream, limits) {
  return serve(async (body) => {
    const { id, method, params } = JSON.parse(body);
    const refuse = (message) => ({ json: { jsonrpc: '2.0', id, error: { code: -32602, message } } });
    if (method === 'eth_getLogs') {
      const [{ fromBlock, toBlock }] = params;
      if (toBlock - fromBlock >= limits.span) return refuse(`the block range is limited to ${limits.span}`);
      if (fromBlock < limits.first) return refuse('history has been pruned');
    }
    return { json: { ...(await ask(upstream, method, params)), id } };
  });
}
