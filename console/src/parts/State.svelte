<script lang="ts">
  import { needsAttention } from '../lib/market';
  import { t } from '../lib/texts';
  import type { Lease } from '../lib/types';
  import Pill from './Pill.svelte';

  let { lease }: { lease: Lease } = $props();
  const text = $derived(
    lease.state !== 'ended' && lease.ending ? t.lease.ending : lease.stopped ? t.lease.stopped : t.lease.state[lease.state],
  );
  const kind = $derived(needsAttention(lease) ? 'warn' : lease.state === 'active' && !lease.stopped ? 'good' : '');
</script>

<Pill {text} {kind} />
{#if lease.confidential}
  <Pill text={t.machine.confidential[lease.confidential]} kind={lease.confidential === 'verified' ? 'good' : 'warn'} />
{/if}
