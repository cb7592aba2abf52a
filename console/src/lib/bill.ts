// What was spent, as the FOCUS export counts it: machine time on the day of its use, whenever it was paid. Prepayments and refunds
// only move money.

import { billedDays, dayOf } from './days';
import { t } from './texts';
import type { Bill, BillLine, Lease } from './types';

/** What costs are grouped by. Leases and the lines of a bill both have it. */
type Subject = Pick<BillLine, 'lease' | 'name' | 'provider' | 'region'> & Partial<Pick<BillLine, 'labels'>>;

export interface Cost {
  subject: Subject;
  day: number;
  /** Negative for a compensation. */
  amount: bigint;
  /** Machine time. */
  seconds: number;
}

export interface Group {
  key: string;
  spent: bigint;
  seconds: number;
  /** The change of the free balance. */
  balance: bigint;
  byDay: Map<number, bigint>;
}

/** The leases that this account pays for. */
export const bought = (leases: Lease[]): Lease[] => leases.filter((lease) => lease.role === 'buyer' && !lease.granted);

/** The rent of this account's leases between two moments. */
export function rent(leases: Lease[], from: number, until: number, now: number): Cost[] {
  return bought(leases).flatMap((lease) =>
    billedDays(lease, from, until, now).map(({ day, seconds }) => {
      const { id, name, labels, provider, region } = lease;
      return { subject: { lease: id, name, labels, provider, region }, day, seconds, amount: BigInt(lease.rate) * BigInt(seconds) };
    }),
  );
}

/** A month's rent and penalties, less compensations. */
export function costs(bill: Bill, leases: Lease[], now: number): Cost[] {
  const lines = [...bill.lines.filter(({ charge }) => charge === 'penalty'), ...(bill.compensations ?? [])];
  const extras = lines
    .filter(({ role }) => role === 'buyer')
    .map((line) => ({ subject: line, day: dayOf(line.at), amount: -BigInt(line.amount), seconds: 0 }));
  return [...rent(leases, bill.from, bill.until, now), ...extras];
}

/** The label `project`, or else the deployment, job or volume that rented the machine. Containers and functions are deployments. */
function projectOf(labels: Subject['labels']): string {
  const { project, deployment, job, volume } = labels ?? {};
  return project ?? deployment ?? (job ? t.bills.job(job) : volume ? t.bills.volume(volume) : '');
}

/** What a cost belongs to: its `project`, `machine`, `provider` or `region`, or the value of the label `label:KEY`. */
function keyOf(subject: Subject, by: string): string {
  if (by.startsWith('label:')) return Object.entries(subject.labels ?? {}).find(([key]) => key === by.slice(6))?.[1] ?? '';
  if (by === 'project') return projectOf(subject.labels);
  if (by === 'machine') return subject.name ?? subject.lease;
  return (by === 'region' ? subject.region : subject.provider) ?? '';
}

/** The sums for each key. What has cost most comes first. */
export function grouped(all: Cost[], lines: BillLine[], by: string): Group[] {
  const groups = new Map<string, Group>();
  const groupOf = (subject: Subject): Group => {
    const key = keyOf(subject, by);
    const group = groups.get(key) ?? { key, spent: 0n, seconds: 0, balance: 0n, byDay: new Map() };
    groups.set(key, group);
    return group;
  };
  for (const { subject, day, amount, seconds } of all) {
    const group = groupOf(subject);
    group.spent += amount;
    group.seconds += seconds;
    group.byDay.set(day, (group.byDay.get(day) ?? 0n) + amount);
  }
  for (const line of lines) groupOf(line).balance += BigInt(line.amount);
  return [...groups.values()].sort((a, b) => Number(b.spent - a.spent));
}

/** The keys of all labels. */
export const labelsOf = (subjects: Subject[]): string[] =>
  [...new Set(subjects.flatMap(({ labels }) => Object.keys(labels ?? {})))].sort();

/** `2026-11`, in UTC, so many months before that of a moment. */
export function month(seconds: number, before = 0): string {
  const date = new Date(seconds * 1000);
  return new Date(Date.UTC(date.getUTCFullYear(), date.getUTCMonth() - before)).toISOString().slice(0, 7);
}

/** `November 2026` */
export const monthName = (of: string): string =>
  new Date(`${of}-01T00:00:00Z`).toLocaleDateString('en-GB', { month: 'long', year: 'numeric', timeZone: 'UTC' });
