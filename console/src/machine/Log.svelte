<script lang="ts">
  // What a machine has printed last, and its serial console.
  import ScrollText from '@lucide/svelte/icons/scroll-text';
  import SquareTerminal from '@lucide/svelte/icons/square-terminal';

  import { get } from '../lib/api';
  import { t } from '../lib/texts';
  import type { Lease } from '../lib/types';
  import { watching } from '../lib/watching';
  import Terminal from '../parts/Terminal.svelte';
  import Card from '../ui/Card.svelte';

  let { lease }: { lease: Lease } = $props();
  const EVERY_MS = 4_000;
  const id = $derived(lease.id);
  let lines = $state.raw<string[]>([]);
  let isConnected = $state(false);

  $effect(() => {
    const path = `/v1/leases/${id}/console`;
    return watching(EVERY_MS, () => void get<{ lines: string[] }>(path).then((log) => (lines = log.lines), () => undefined));
  });
</script>

{#if lease.state === 'active' && lease.role !== 'provider' && !lease.stopped}
  <Card title={t.machine.serial} icon={SquareTerminal} hint={t.machine.serialHint}>
    {#snippet actions()}
      <button onclick={() => (isConnected = !isConnected)}>{isConnected ? t.machine.disconnect : t.machine.connect}</button>
    {/snippet}
    {#if isConnected}<Terminal lease={id} serial />{/if}
  </Card>
{/if}
<Card title={t.machine.log} icon={ScrollText}>
  <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
  <pre tabindex="0" role="log" aria-live="off" aria-label={t.machine.log}>{(lines.length ? lines : lease.console).join('\n') || t.machine.noLog}</pre>
</Card>

<style>
  pre {
    max-height: 28rem;
  }
</style>
