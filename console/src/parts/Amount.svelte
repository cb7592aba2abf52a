<script lang="ts">
  // An amount of the token, rounded. Its tooltip is exact.
  import { decimal } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';

  let { base, per = '' }: { base: string | bigint | undefined; per?: string } = $props();
  const unit = $derived(`${node.status?.symbol ?? ''}${per}`);
</script>

{#if base === undefined}
  {t.none}
{:else}
  <span class="amount" title="{decimal(BigInt(base), 18)} {unit}">{decimal(BigInt(base))} <span class="unit">{unit}</span></span>
{/if}

<style>
  .amount {
    font-variant-numeric: tabular-nums;
    white-space: nowrap;
  }
</style>
