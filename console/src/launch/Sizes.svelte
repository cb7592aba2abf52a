<script lang="ts">
  // The sizes in the order book, each with its lowest price.
  import Cpu from '@lucide/svelte/icons/cpu';
  import { untrack } from 'svelte';

  import { memory, size as describe } from '../lib/format';
  import { t } from '../lib/texts';
  import Amount from '../parts/Amount.svelte';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';
  import { money } from './funds';
  import { type Size, keyOf, sizeOf } from './offers';
  import type { Order } from './order.svelte';

  let { order, hint = t.launch.size.hint }: { order: Order; hint?: string } = $props();
  const AT_FIRST = 6;
  const MONTH = 30n * 86_400n;
  const name = $props.id();

  let showsAll = $state(false);
  let isCustom = $state(untrack(() => !!order.chosenSize && !order.sizes.some(({ unit }) => keyOf(sizeOf(unit)) === keyOf(order.size))));
  const cards = $derived(
    order.sizes
      .map((offer) => ({ size: sizeOf(offer.unit), rate: BigInt(offer.price_per_second) }))
      .filter(({ size }, at) => showsAll || at < AT_FIRST || keyOf(size) === keyOf(order.size)),
  );
  // A chosen size stays, as a custom one, when its offers go.
  const showsFields = $derived(isCustom || (!!order.chosenSize && !cards.some(({ size }) => keyOf(size) === keyOf(order.size))));

  function choose(size: Size | undefined, custom = false) {
    [order.chosenSize, isCustom] = [size, custom];
  }
  const set = (part: keyof Size) => (value: number | null) => choose({ ...order.size, [part]: value ?? 0 }, true);
</script>

<Card title={t.launch.size.title} icon={Cpu} {hint}>
  {#snippet actions()}
    <label class="check"><input type="checkbox" bind:checked={order.wantsGpus} onchange={() => choose(undefined)} />{t.launch.size.withGpus}</label>
  {/snippet}
  {#if !order.sizes.length}<Notice kind="info" text={order.wantsGpus ? t.launch.size.noGpus : t.launch.size.none} />{/if}
  <fieldset>
    <legend class="sr-only">{t.launch.size.title}</legend>
    <div class="cards">
      {#each cards as { size, rate } (keyOf(size))}
        <label class="choice" data-test="size">
          <input type="radio" {name} checked={!showsFields && keyOf(size) === keyOf(order.size)} onchange={() => choose(size)} />
          <b>{t.launch.size.vcpus(size.vcpus)} · <span class="nowrap">{memory(size.memory_mib)}</span></b>
          <span class="soft">{size.gpus ? `${t.launch.size.gpus(size.gpus)} · ` : ''}{t.launch.size.disk(size.disk_gib)}</span>
          <span class="price"><Amount base={rate * 3600n} per={t.perHour} /></span>
          <small>{t.launch.size.monthly(money(rate * MONTH))}</small>
        </label>
      {/each}
      <label class="choice">
        <input type="radio" {name} checked={showsFields} onchange={() => choose({ ...order.size }, true)} />
        <b>{t.launch.size.custom}</b>
        <span class="soft">{t.launch.size.customHint}</span>
      </label>
    </div>
  </fieldset>
  {#if cards.length < order.sizes.length}
    <div><button type="button" class="small" onclick={() => (showsAll = true)}>{t.launch.size.all(order.sizes.length)}</button></div>
  {/if}
  {#if showsFields}
    <div class="grid" style:--column="7rem">
      {#each ['vcpus', 'memory_mib', 'disk_gib', ...(order.wantsGpus ? (['gpus'] as const) : [])] as const as part (part)}
        <label>
          {t.launch.size.fields[part]}
          <input type="number" min={order.minimum[part]} required bind:value={() => order.size[part], set(part)} />
        </label>
      {/each}
    </div>
    {#if order.isTooSmall}<Notice text={t.launch.size.tooSmall(describe(order.minimum))} />{/if}
  {/if}
</Card>

<style>
  .cards {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(9.25rem, 1fr));
    gap: var(--space-2);
  }
  .choice {
    gap: 0;
    padding: var(--space-3);
  }
  .soft {
    font-size: var(--text-sm);
  }
  .price {
    margin-top: var(--space-2);
    font-size: var(--text-lg);
    font-weight: 620;
  }
</style>
