<script lang="ts">
  // What other providers ask for a size, with a button that takes it over.
  import { editable, hourly } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { MarketRates, Resources } from '../lib/types';
  import { marketPrice } from '../selling/rates';

  /** `use` gets the price per hour, as it is typed. */
  let { market, unit, use }: { market: MarketRates | undefined; unit: Resources; use: (price: string) => void } = $props();

  const price = $derived(marketPrice(market, unit));
</script>

<div class="notice info" data-test="suggestion">
  {#if market && price}
    <p>
      <b>{t.provider.suggested(`${hourly(price)} ${node.status?.symbol}${t.perHour}`)}</b><br />
      <small class="soft">{t.provider.basis(market)}</small>
    </p>
    <button class="small" onclick={() => use(editable(price * 3600n))}>{t.provider.use}</button>
  {:else}
    <p>{t.provider.noSuggestion}</p>
  {/if}
</div>
