<script lang="ts">
  // The three prices of a rate card, each with the market's below it.
  import { RATE_PARTS, type Rates } from '../lib/cards';
  import { hourly, parseAmount } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { MarketRates } from '../lib/types';
  import type { TypedRates } from './rates';

  /** A field shows its part of `rates`, rounded, until something is typed into it. */
  let { rates, market, typed = $bindable() }: { rates: Rates; market: MarketRates | undefined; typed: TypedRates } = $props();
  const texts = t.provider.card;
</script>

<div class="grid" style:--column="11rem">
  {#each RATE_PARTS as part (part)}
    {const text = $derived(typed[part] ?? hourly(rates[part]).replaceAll(',', ''))}
    {const isWrong = $derived(part in typed && parseAmount(text) === undefined)}
    <label>
      {texts.fields[part]} ({node.status?.symbol}{t.perHour})
      <input inputmode="decimal" autocomplete="off" aria-invalid={isWrong} bind:value={() => text, (value) => (typed = { ...typed, [part]: value })} />
      {#if isWrong}
        <small role="alert">{t.money.wrong}</small>
      {:else if market?.providers}
        <small>{t.provider.market(hourly(market.rates[part]))}</small>
      {/if}
    </label>
  {/each}
</div>
