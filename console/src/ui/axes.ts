// The ticks of a plot's axes, and the pieces of its lines.

export interface Point {
  x: number;
  y: number;
}

export interface Series {
  name: string;
  /** In ascending order of x. */
  points: Point[];
}

const DAY = 86_400;
const TIME_STEPS = [1, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200, DAY, 2 * DAY, 3 * DAY, 7 * DAY];
/** A line is broken where two samples are this many times further apart than usual. */
const GAP = 6;

/** The smallest round step that divides `span` into at most `count` parts. */
export function roundStep(span: number, count: number, binary = false): number {
  const rough = span / count;
  if (binary) return 2 ** Math.max(0, Math.ceil(Math.log2(rough)));
  const power = 10 ** Math.floor(Math.log10(rough));
  return power * ([1, 2, 2.5, 5].find((times) => times * power >= rough) ?? 10);
}

/** The multiples of `step` from `from` to `to`. */
export function multiples(from: number, to: number, step: number): number[] {
  const first = Math.ceil(from / step - 1e-9);
  return Array.from({ length: Math.max(0, Math.floor(to / step + 1e-9) - first + 1) }, (_, at) => (first + at) * step);
}

/** Ticks at round local times, with labels that are as precise as their distance needs. */
export function timeTicks(from: number, to: number, count: number): { at: number; text: string }[] {
  const rough = (to - from) / count;
  const step = TIME_STEPS.find((one) => one >= rough) ?? Math.ceil(rough / DAY) * DAY;
  const offset = new Date(to * 1000).getTimezoneOffset() * 60;
  return multiples(from - offset, to - offset, step).map((local) => ({
    at: local + offset,
    text: local % DAY === 0 ? dayName(local) : new Date(local * 1000).toISOString().slice(11, step < 60 ? 19 : 16),
  }));
}

/** `3 Nov`, in UTC. */
export const dayName = (seconds: number): string =>
  new Date(seconds * 1000).toLocaleDateString('en-GB', { day: 'numeric', month: 'short', timeZone: 'UTC' });

/** Splits a line where samples are missing. */
export function pieces(points: Point[]): Point[][] {
  const distances = points.slice(1).map(({ x }, at) => x - (points[at]?.x ?? x));
  const usual = distances.toSorted((a, b) => a - b)[Math.floor((distances.length - 1) / 2)] ?? 0;
  const starts = [0, ...distances.flatMap((distance, at) => (distance > usual * GAP ? [at + 1] : []))];
  return starts.map((start, at) => points.slice(start, starts[at + 1])).filter((piece) => piece.length);
}

/** A line on which each value holds until the next one. */
export const stairs = (points: Point[]): Point[] =>
  points.flatMap((point, at) => [{ x: point.x, y: (points[at - 1] ?? point).y }, point]);
