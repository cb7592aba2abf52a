<script lang="ts">
  // What validators have found of a machine whose provider promises uptime: a bar for each slot of the last day.
  import ShieldCheck from '@lucide/svelte/icons/shield-check';

  import { get } from '../lib/api';
  import { time } from '../lib/format';
  import { t } from '../lib/texts';
  import type { Uptime } from '../lib/types';
  import { watching } from '../lib/watching';
  import Card from '../ui/Card.svelte';

  let { id }: { id: string } = $props();
  const EVERY_MS = 30_000;

  let found = $state.raw<Uptime | undefined>();
  $effect(() => {
    const path = `/v1/leases/${id}/uptime`;
    return watching(EVERY_MS, () => void get<Uptime>(path).then((one) => (found = one), () => undefined));
  });

  type Slot = Uptime['slots'][number];
  const kind = (slot: Slot) => (slot.up == null ? 'unknown' : slot.up ? 'up' : 'down');
  const say = (slot: Slot) => `${time(slot.at)}: ${t.uptime[kind(slot)]}${slot.up ? `, ${slot.latency_ms} ms` : ''}`;
  const part = ({ up, slots }: Uptime['uptime']) => (slots ? `${Math.floor((up * 10_000) / slots) / 100} %` : t.none);
</script>

{#if found?.terms}
  <Card title={t.uptime.title} icon={ShieldCheck} hint={t.uptime.promised(t.launch.place.promise(found.terms))} data-test="uptime">
    {#if found.slots.length}
      <p><b class="big">{part(found.uptime)}</b> <span class="soft">{t.uptime.slots(found.uptime.slots)}</span></p>
      <ol aria-label={t.uptime.title}>
        {#each found.slots as slot (slot.at)}<li class={kind(slot)} title={say(slot)} aria-label={say(slot)}></li>{/each}
      </ol>
      {#if found.credited}<p class="soft">{t.uptime.credited(found.credited)}</p>{/if}
    {:else}
      <p class="soft">{found.counts_from ? t.uptime.from(time(found.counts_from)) : t.uptime.soon}</p>
    {/if}
  </Card>
{/if}

<style>
  ol {
    display: flex;
    gap: 1px;
    height: 2.2rem;
  }
  li {
    flex: 1;
    min-width: 1px;
    border-radius: 2px;
    background: var(--line);
  }
  .up {
    background: var(--good);
  }
  .down {
    background: var(--bad);
  }
</style>
