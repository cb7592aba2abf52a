<script lang="ts">
  import HistoryIcon from '@lucide/svelte/icons/history';

  import { short, time } from '../lib/format';
  import { t } from '../lib/texts';
  import type { Lease } from '../lib/types';
  import Card from '../ui/Card.svelte';

  let { lease }: { lease: Lease } = $props();
  const name = (event: object) => Object.keys(event)[0] ?? '';
</script>

<Card title={t.machine.history} icon={HistoryIcon}>
  <ol>
    {#each lease.events.toReversed() as logged (`${logged.block}-${logged.log_index}`)}
      <li class="row apart">
        <b>{t.machine.events[name(logged.event)] ?? name(logged.event)}</b>
        <span class="soft">{time(logged.timestamp)} · {t.machine.tx} <code title={logged.tx}>{short(logged.tx)}</code></span>
      </li>
    {/each}
  </ol>
</Card>

<style>
  ol {
    display: grid;
    gap: var(--space-2);
  }
  li {
    row-gap: 0;
  }
</style>
