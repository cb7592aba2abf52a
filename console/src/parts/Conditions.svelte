<script lang="ts">
  // What `sublet status` shows of machines, deployments and the chain.
  import { get, post } from '../lib/api';
  import { t } from '../lib/texts';
  import type { Condition } from '../lib/types';
  import { watching } from '../lib/watching';
  import Act from './Act.svelte';

  const EVERY_MS = 5_000;

  let all = $state.raw<Condition[]>([]);

  async function read(): Promise<void> {
    all = await get<Condition[]>('/v1/conditions');
  }

  async function acknowledge(subject: string): Promise<void> {
    await post('/v1/conditions/acknowledge', { subject });
    await read();
  }

  $effect(() => watching(EVERY_MS, () => void read().catch(() => undefined)));
</script>

{#if all.length}
  <section class="stack" aria-label={t.overview.conditions} data-test="conditions">
    {#each all as one, at (at)}
      <div class:notice={one.severity !== 'note'} class:bad={one.severity === 'problem'} class:soft={one.severity === 'note'}>
        <p>{one.what}: <code>{one.remedy}</code></p>
        {#if one.incident_at}<Act kind="small" run={() => acknowledge(one.subject)}>{t.overview.acknowledge}</Act>{/if}
      </div>
    {/each}
  </section>
{/if}

<style>
  p,
  code {
    overflow-wrap: anywhere;
    white-space: normal;
  }
</style>
