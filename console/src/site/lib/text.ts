// Text that somebody else has written: an endpoint, a peer or a wallet.

const MAX_QUOTED = 200;
/** Characters that hide or reorder others, as `is_deceptive` in market/src/text.rs. */
const DECEPTIVE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]|\u034f/gu;

export const isDeceptive = (text: string): boolean => text.search(DECEPTIVE) >= 0;

/** Foreign text for a message: short, without deceptive characters, and without the backticks that mark our own commands. */
export function quoted(value: unknown): string {
  const text = (typeof value === 'string' ? value : 'no text').replace(DECEPTIVE, ' ').replaceAll('`', "'");
  return text.length > MAX_QUOTED ? `${text.slice(0, MAX_QUOTED)}…` : text;
}

/** A field of a value whose shape nobody has promised. */
export const field = (value: unknown, name: string): unknown =>
  typeof value === 'object' && value !== null ? (value as Record<string, unknown>)[name] : undefined;

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : quoted(field(error, 'message')));
