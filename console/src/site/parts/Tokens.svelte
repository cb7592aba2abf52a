<script lang="ts">
  // An amount of the market's token, rounded, or with `hourly` a rate in base units a second. Its tooltip is exact.
  import { decimal } from '../../lib/format';
  import { t } from '../../lib/texts';
  import { getChain } from '../lib/context';

  let { base, hourly = false }: { base: bigint | undefined; hourly?: boolean } = $props();
  const { network } = getChain();
  const unit = $derived(network.symbol + (hourly ? t.perHour : ''));
  const amount = $derived(base !== undefined && hourly ? base * 3600n : base);
</script>

{#if amount === undefined}
  {t.none}
{:else}
  <span class="amount nowrap" title="{decimal(amount, 18)} {unit}">{decimal(amount)} <bdi class="unit">{unit}</bdi></span>
{/if}
