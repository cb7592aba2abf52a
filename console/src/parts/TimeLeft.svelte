<script lang="ts">
  import { duration } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Lease } from '../lib/types';

  let { lease }: { lease: Lease } = $props();
  const left = $derived(Math.max(0, lease.funded_until - node.now));
  const whole = $derived(Math.max(1, lease.funded_until - lease.started_at));
</script>

{#if lease.state === 'active'}
  <div class="time">
    <meter min="0" max={whole} value={left} low={whole / 4} optimum={whole} aria-label={t.machines.timeLeft}></meter>
    <span>{t.lease.left(duration(left))}</span>
  </div>
{/if}

<style>
  .time {
    display: flex;
    flex-direction: column-reverse;
    gap: var(--space-1);
    min-width: 6rem;
  }
  span {
    white-space: nowrap;
  }
</style>
