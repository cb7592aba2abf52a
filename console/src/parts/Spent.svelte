<script lang="ts">
  // What was spent, beside the most that may be.
  import Amount from './Amount.svelte';

  let { spent, most, name }: { spent: string; most?: string | null | undefined; name: string } = $props();
  /** Thousandths: amounts are larger than a number can be exact. */
  const part = $derived(most && BigInt(most) > 0n ? Number((BigInt(spent) * 1000n) / BigInt(most)) : 0);
</script>

<div class="stack tight">
  <p class="row apart"><span class="soft">{name}</span> <span><Amount base={spent} />{#if most}&nbsp;/ <Amount base={most} />{/if}</span></p>
  {#if most}<meter min="0" max="1000" high="900" optimum="0" value={Math.min(1000, part)} aria-label={name}></meter>{/if}
</div>
