<script lang="ts">
  // Says so whenever a list of leases may be incomplete.
  import { time } from '../../lib/format';
  import { t } from '../../lib/texts';
  import Act from '../../parts/Act.svelte';
  import Notice from '../../ui/Notice.svelte';
  import type { Found } from '../lib/history';
  import type { Live } from '../lib/live.svelte';
  import { s } from '../texts';

  let { live, readOlder }: { live: Live<Found>; readOlder?: () => Promise<void> } = $props();
  const found = $derived(live.value);
</script>

{#if live.problem}
  <Notice kind="bad" text={s.market.stale(live.problem)} />
{:else if !found}
  <p class="soft">{t.loading}</p>
{/if}
{#if found?.problem}<Notice text={s.search.stopped(found.problem)} />{/if}
{#if found?.since !== undefined}
  <Notice kind="info" text={(found.isSearching ? s.search.running : s.search.cut)(time(found.since, 'short'))}>
    {#if readOlder && !found.isSearching && !found.problem}<Act kind="small" run={readOlder}>{s.search.more}</Act>{/if}
  </Notice>
{/if}
