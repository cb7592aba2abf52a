// What the machine's page and the warnings both do.

import { get, post } from '../lib/api';
import { node } from '../lib/node.svelte';
import { route } from '../lib/route.svelte';
import type { Bid, Volume } from '../lib/types';

const POLL_MS = 1_000;

/** Stops, starts or reboots a machine. Like `sublet stop`, it first backs up the volumes, and goes on if that fails. */
export async function power(id: string, wanted: 'start' | 'stop' | 'reboot'): Promise<void> {
  if (wanted === 'stop') {
    const mounted = (await get<Volume[]>('/v1/volumes')).filter((volume) => volume.lease === id && volume.state === 'attached');
    await Promise.allSettled(mounted.map(({ name }) => backUp(name)));
  }
  await post(`/v1/leases/${id}/power`, { power: wanted });
}

export async function backUp(name: string): Promise<void> {
  const path = `/v1/volumes/${encodeURIComponent(name)}`;
  let volume = await post<Volume>(`${path}/backups`);
  while (volume.pending) {
    await new Promise((done) => setTimeout(done, POLL_MS));
    volume = await get<Volume>(path);
  }
  if (volume.problem) throw new Error(volume.problem);
}

/** Shows the page of a bid that was just posted. Its event may have come first, and is newer. */
export function showBid(bid: Bid): void {
  if (!node.bids.some(({ id }) => id === bid.id)) node.bids = [bid, ...node.bids];
  route.go(`machine/${bid.id}`);
}

/** A message of the node without its last clause, if that names a command. For messages that stand beside buttons. */
export function withoutCommand(text: string): string {
  const command = text.indexOf('`sublet ');
  const clause = Math.max(text.lastIndexOf(': ', command), text.lastIndexOf('; ', command));
  // The first colon follows the name of what the message is about.
  return command >= 0 && clause > text.indexOf(': ') ? text.slice(0, clause) : text;
}
