<script lang="ts">
  import { decimal, duration, parseDuration } from '../../lib/format';
  import Act from '../../parts/Act.svelte';
  import Ask from '../../parts/Ask.svelte';
  import type { Lease } from '../lib/chain';
  import { getChain } from '../lib/context';
  import { s } from '../texts';

  let { lease, free, run, close }: { lease: Lease; free?: bigint; run: (seconds: number) => Promise<void>; close: () => void } = $props();
  const { symbol } = getChain().network;
  let text = $state('1h');
  /** The balance falls before the dialog closes, which is no mistake of the user's. */
  let isSending = $state(false);

  const money = (base: bigint) => `${decimal(base)} ${symbol}`;
  const seconds = $derived(parseDuration(text) ?? 0);
  const cost = $derived(lease.rate * BigInt(seconds));
  const problem = $derived.by(() => {
    const room = lease.maxEnd - lease.fundedUntil;
    if (!seconds) return s.leases.noTime;
    if (seconds > room) return s.leases.tooLong(duration(room));
    return free !== undefined && cost > free ? s.leases.tooDear(money(cost), money(free)) : '';
  });

  async function send() {
    isSending = true;
    await run(seconds).finally(() => (isSending = false));
    close();
  }
</script>

<Ask title={s.leases.titles.topUp} {close}>
  <label>{s.leases.time}<input bind:value={text} autocomplete="off" disabled={isSending} /></label>
  {#if problem && !isSending}<p class="danger" role="alert">{problem}</p>{:else}<p>{s.leases.costs(money(cost))}</p>{/if}
  <Act kind="primary" disabled={!!problem} run={send}>{s.leases.verbs.topUp}</Act>
</Ask>
