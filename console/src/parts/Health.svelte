<script lang="ts">
  // What `sublet doctor` finds, but for the boot of a machine.
  import CircleCheck from '@lucide/svelte/icons/circle-check';
  import CircleMinus from '@lucide/svelte/icons/circle-minus';

  import { get } from '../lib/api';
  import { t } from '../lib/texts';
  import type { Finding } from '../lib/types';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';
  import Act from './Act.svelte';

  let { title = t.provider.health, found = $bindable() }: { title?: string; found?: Finding[] } = $props();
  const look = async () => void (found = await get<Finding[]>('/v1/health'));
  $effect(() => void look().catch(() => undefined));
</script>

<Card {title} aria-live="polite">
  {#snippet actions()}<Act kind="small" run={look}>{t.provider.checkAgain}</Act>{/snippet}
  <div class="stack tight">
    {#each found ?? [] as { part, verdict, detail, remedy }, at (at)}
      {#if verdict === 'ok' || verdict === 'skipped'}
        <p>
          {#if verdict === 'ok'}<span class="ok"><CircleCheck /></span>{:else}<span class="soft"><CircleMinus /></span>{/if}
          <span><b>{part}</b> <span class="soft">{detail}</span></span>
        </p>
      {:else}
        <Notice kind={verdict === 'failed' ? 'bad' : 'warn'} text="{part}: {detail}{remedy ? `: ${remedy}` : ''}" />
      {/if}
    {/each}
  </div>
</Card>

<style>
  .ok {
    color: var(--good);
  }
  p {
    display: flex;
    gap: var(--space-2);
    overflow-wrap: anywhere;
  }
</style>
