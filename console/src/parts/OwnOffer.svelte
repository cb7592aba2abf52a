<script lang="ts">
  // An offer of this node, whose price and number can be changed where they stand.
  import { post, remove } from '../lib/api';
  import { decimal, memory, parseAmount } from '../lib/format';
  import { isStorageOffer, trait } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Offer } from '../lib/types';
  import Act from './Act.svelte';

  let { offer }: { offer: Offer } = $props();
  const symbol = $derived(node.status?.symbol ?? '');
  const path = $derived(`/v1/offers/${offer.series}`);

  let editing = $state(false);
  let price = $state('');
  let units = $state(1);
  // A GiB costs too little to be priced by the hour.
  const isStorage = $derived(isStorageOffer(offer));
  const period = $derived(isStorage ? 30n * 86_400n : 3600n);
  const shown = $derived(decimal(BigInt(offer.price_per_second) * period, 3));
  const rate = $derived((parseAmount(price) ?? 0n) / period);

  function edit() {
    // Without the thousands' separators that people read, and typing does not know.
    [price, units, editing] = [shown.replaceAll(',', ''), offer.units, true];
  }
  async function change() {
    await post(path, { price_per_second: String(rate), units });
    editing = false;
    await node.readOffers();
  }
  async function withdraw() {
    await remove(path);
    await node.readOffers();
  }
</script>

<div class="row apart" data-test="own-offer">
  {#if editing}
    <span class="row">
      <label>{t.provider.units}<input type="number" min="1" bind:value={units} /></label>
      <label>{isStorage ? t.volumes.price : t.provider.price} ({symbol})<input inputmode="decimal" autocomplete="off" bind:value={price} /></label>
    </span>
    <span class="row">
      <button class="small" onclick={() => (editing = false)}>{t.cancel}</button>
      <Act kind="small primary" disabled={!rate || !units} run={change}>{t.provider.save}</Act>
    </span>
  {:else}
    <span>
      <b>{shown} {symbol}{isStorage ? t.volumes.perMonth : t.perHour}</b>
      {#if isStorage}
        {t.volumes.offered(offer.units)}
      {:else}
        {offer.units} × {offer.unit.vcpus} CPU · {memory(offer.unit.memory_mib)} · {offer.unit.disk_gib} GiB
      {/if}
      <span class="soft">
        {trait(offer, 'region')[0] ?? ''}
        {offer.refused ? t.provider.refused(offer.refused) : offer.digest ? '' : t.provider.allLeased}
      </span>
    </span>
    <span class="row">
      <button class="small" onclick={edit}>{t.provider.edit}</button>
      <Act kind="small" run={withdraw}>{t.provider.withdraw}</Act>
    </span>
  {/if}
</div>

<style>
  label {
    width: 9rem;
  }
</style>
