// Samples that the node does not keep. They stay in localStorage, so that a plot goes on from the last visit.

const PREFIX = 'sublet-history:';
/** With samples of 100 bytes, all histories together take about 1 MB of the browser's 5. */
const MAX_SAMPLES = 720;
const MAX_HISTORIES = 16;
const MAX_AGE_SECONDS = 86_400;

interface Sample {
  /** Unix seconds. */
  at: number;
}

/** Histories that the browser refused to store. They last as long as the page. */
const unsaved = new Map<string, Sample[]>();

const storedKeys = (): string[] =>
  Object.keys(localStorage)
    .filter((name) => name.startsWith(PREFIX))
    .map((name) => name.slice(PREFIX.length));

/** The samples under a key, the oldest first. */
export function recall<T extends Sample>(key: string): T[] {
  try {
    const samples = (unsaved.get(key) ?? JSON.parse(localStorage.getItem(PREFIX + key) ?? '[]')) as T[];
    return samples.filter((sample) => Number.isFinite(sample.at));
  } catch {
    return [];
  }
}

/** Appends a sample, and returns all that are kept under its key. */
export function record<T extends Sample>(key: string, sample: T): T[] {
  const before = recall<T>(key);
  const recent = before.filter(({ at }) => at < sample.at && at > sample.at - MAX_AGE_SECONDS);
  const samples = [...recent, sample].slice(-MAX_SAMPLES);
  try {
    if (!before.length) makeRoom();
    localStorage.setItem(PREFIX + key, JSON.stringify(samples));
    unsaved.delete(key);
  } catch {
    unsaved.set(key, samples);
  }
  return samples;
}

/** Removes the histories that were written longest ago, until one more fits. */
function makeRoom(): void {
  const newestFirst = storedKeys()
    .map((key) => ({ key, at: recall(key).at(-1)?.at ?? 0 }))
    .sort((a, b) => b.at - a.at);
  for (const { key } of newestFirst.slice(MAX_HISTORIES - 1)) localStorage.removeItem(PREFIX + key);
}

export function forgetAll(): void {
  for (const key of storedKeys()) localStorage.removeItem(PREFIX + key);
}
