<script lang="ts">
  // An amount of the token in US dollars. Without a usable rate, it shows nothing.
  import { decimal, dollars } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';

  let { base, per = '' }: { base: bigint; per?: string } = $props();
</script>

{#if node.dollarRate}
  <small class="soft" data-test="dollars" title={t.money.rate(node.status?.symbol ?? '', decimal(node.dollarRate, 9))}>
    ≈ {dollars(base, node.dollarRate)}{per}
  </small>
{/if}

<style>
  small {
    display: block;
    font-size: var(--text-xs);
    font-variant-numeric: tabular-nums;
    white-space: nowrap;
  }
</style>
