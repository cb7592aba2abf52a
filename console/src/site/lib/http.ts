// The only caller of `fetch`: no cookies, no referrer, no redirects, and bounds on time and size.

import { isDeceptive } from './text';

const TIMEOUT_SECONDS = 20;

/** A server gave no answer that the page may read. */
export class Unreachable extends Error {}

export const isHttpUrl = (value: unknown): value is string =>
  typeof value === 'string' && /^https?:\/\//.test(value) && !isDeceptive(value) && URL.canParse(value);

/** What messages call a server. The rest of a URL may hold a key. */
export const hostOf = (url: string): string => new URL(url).host;

/** Browsers do not tell a page why a request has failed, so this names the likely cause. */
function likelyCause(url: string): string {
  const isMixed = globalThis.location?.protocol === 'https:' && url.startsWith('http:');
  return isMixed
    ? 'cannot be reached: a page that is served over HTTPS needs HTTPS servers'
    : 'cannot be reached: it is down, redirects, or does not allow requests from web pages (CORS)';
}

/** Gets a URL, or posts JSON to it. Throws `Unreachable` unless a whole answer of at most `maxBytes` arrives. */
export async function exchange(url: string, maxBytes: number, json?: unknown): Promise<{ status: number; text: string }> {
  const signal = AbortSignal.timeout(TIMEOUT_SECONDS * 1000);
  const post = json === undefined ? {} : { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(json) };
  try {
    const response = await fetch(url, { ...post, signal, credentials: 'omit', referrerPolicy: 'no-referrer', redirect: 'error', cache: 'no-store' });
    const reader = response.body?.getReader();
    const decoder = new TextDecoder();
    let text = '';
    let length = 0;
    for (let chunk = await reader?.read(); chunk?.value; chunk = await reader?.read()) {
      length += chunk.value.length;
      if (length > maxBytes) {
        await reader?.cancel();
        throw new Unreachable(`${hostOf(url)} has answered with more than ${maxBytes} bytes`);
      }
      text += decoder.decode(chunk.value, { stream: true });
    }
    return { status: response.status, text: text + decoder.decode() };
  } catch (error) {
    if (error instanceof Unreachable) throw error;
    const why = signal.aborted ? `has not answered within ${TIMEOUT_SECONDS} s` : likelyCause(url);
    throw new Unreachable(`${hostOf(url)} ${why}`, { cause: error });
  }
}

/** The value of a JSON text; nothing if it is none. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
