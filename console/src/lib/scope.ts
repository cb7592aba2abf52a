// What the page's requests may do.

import { Refusal, get } from './api';

let answer: Promise<boolean> | undefined;

/**
 * Whether the node accepts requests that change something. A session always may, but a proxy can add a `read` token instead.
 * No endpoint reports the caller's scope, so this reads it from the refusal of a request that needs the highest one.
 */
export function mayTrade(): Promise<boolean> {
  answer ??= get('/v1/tokens').then(
    () => true,
    (error: unknown) => {
      if (error instanceof Refusal && error.status === 403) return !error.message.includes('may only read');
      // Unknown, so ask again next time. The node checks each request anyway.
      answer = undefined;
      return true;
    },
  );
  return answer;
}
