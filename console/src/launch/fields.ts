// Reads what is typed into the forms.

/** The two fields of a row: a variable and its value, or a volume and its path. */
export type Pair = [name: string, value: string];

/** The rows that have a name. */
export const named = (rows: Pair[]): Pair[] => rows.map(([name, value]): Pair => [name.trim(), value]).filter(([name]) => name);

/** The items of a list with commas or spaces. */
export const listed = (text: string): string[] => text.split(/[\s,]+/).filter(Boolean);

const WORD = /(?:[^\s'"\\]|\\[^]|'[^']*'|"(?:[^"\\]|\\[^])*")+/g;
const QUOTING = /\\([^])|'([^']*)'|"((?:[^"\\]|\\[^])*)"/g;

/** The words of a command, quoted as in a shell, which expands nothing. Undefined if a quote is not closed. */
export function words(text: string): string[] | undefined {
  if (text.replace(WORD, '').trim()) return undefined;
  const unquote = (_: string, escaped?: string, single?: string, double = '') => escaped ?? single ?? double.replace(/\\(["\\$`])/g, '$1');
  return (text.match(WORD) ?? []).map((word) => word.replace(QUOTING, unquote));
}

export const randomHex = (bytes: number): string =>
  Array.from(crypto.getRandomValues(new Uint8Array(bytes)), (byte) => byte.toString(16).padStart(2, '0')).join('');

/** A workload's name from an image's: `team/my_app:1` gives `my-app`. */
export function nameOf(image: string): string {
  const last = image.split('@')[0]!.split('/').at(-1)!.split(':')[0]!;
  return last.toLowerCase().replace(/[^a-z0-9]+/g, '-').replace(/^[^a-z]+/, '').slice(0, 12).replace(/-+$/, '') || 'app';
}
