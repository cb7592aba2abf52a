<script lang="ts">
  // What other providers ask for a size, with a button that takes it over.
  import { hourly } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { suggestPrice } from '../lib/selling';
  import { t } from '../lib/texts';
  import type { Resources } from '../lib/types';

  /** `use` gets the price per hour, as it is typed. */
  let { unit, use }: { unit: Resources; use: (price: string) => void } = $props();

  const found = $derived(suggestPrice(node.offers, unit, node.status?.address));
  const say = (rate: bigint) => `${hourly(rate)} ${node.status?.symbol}${t.perHour}`;
</script>

<div class="notice info" data-test="suggestion">
  {#if found}
    <p>
      <b>{t.provider.suggested(say(found.median))}</b><br />
      <small class="soft">{t.provider.basis(found.providers, say(found.lowest), found.isScaled)}</small>
    </p>
    <button class="small" onclick={() => use(hourly(found.median).replaceAll(',', ''))}>{t.provider.use}</button>
  {:else}
    <p>{t.provider.noSuggestion}</p>
  {/if}
</div>
