<script lang="ts">
  // Where a machine runs, how fast, what its provider promises, and the most that is bid for it.
  import MapPin from '@lucide/svelte/icons/map-pin';

  import { speedOf } from '../lib/cards';
  import { AMOUNT_PATTERN } from '../lib/format';
  import { values } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { providers } from '../lib/providers.svelte';
  import { t } from '../lib/texts';
  import Card from '../ui/Card.svelte';
  import Choices from './Choices.svelte';
  import { fitting, lowest } from './offers';
  import type { Order } from './order.svelte';

  /** A job's machines promise no uptime. */
  let { order, hasUptime = true }: { order: Order; hasUptime?: boolean } = $props();

  /** The values of a trait at any size, with the prices of the chosen size. The chosen value stays when its offers go. */
  function options(key: 'region' | 'uptime') {
    const others = { ...order.criteria, [key]: '' };
    const [all, fit] = [values(fitting(order.offers, { ...others, size: order.minimum }), key), fitting(order.offers, others)];
    const prices = lowest(fit, key);
    const listed = !order[key] || all.includes(order[key]) ? all : [order[key], ...all];
    return [{ value: '', rate: fit[0]?.price_per_second }, ...listed.map((value) => ({ value, rate: prices.get(value) }))].map((one) => ({
      ...one,
      hint: one.rate ? undefined : t.launch.place.noOffer,
    }));
  }
  const regions = $derived(options('region').map((one) => ({ ...one, text: one.value || t.launch.place.anywhere })));
  const fastest = $derived(fitting(order.offers, { ...order.criteria, speed: 0 }).reduce((best, offer) => Math.max(best, speedOf(offer)), 0));
  const promises = $derived(options('uptime').map((one) => ({ ...one, text: one.value ? t.launch.place.promise(one.value) : t.launch.place.noPromise })));
</script>

<Card title={t.launch.place.title} icon={MapPin}>
  {#if order.provider}
    <p class="row" data-test="provider">
      {t.launch.place.onlyFrom(providers.label(order.provider))}
      <button type="button" class="small" onclick={() => (order.provider = '')}>{t.launch.place.anyProvider}</button>
    </p>
  {/if}
  <Choices label={t.launch.place.region} options={regions} bind:value={order.region} />
  {#if hasUptime}
    <div class="stack tight">
      <Choices label={t.launch.place.uptime} options={promises} bind:value={order.uptime} />
      <p class="soft"><small>{t.launch.place.uptimeHint}</small></p>
    </div>
  {/if}
  <div class="stack tight">
    <label class="check">
      <input type="checkbox" disabled={!order.mayBeInterruptible} bind:checked={() => order.interruptible, (is) => (order.allowsInterruptible = is)} />
      {t.launch.place.interruptible}
    </label>
    <p class="soft"><small>{order.mayBeInterruptible ? t.launch.place.interruptibleHint : t.launch.place.notForOperators}</small></p>
  </div>
  <label>
    {t.speed.minimum}
    <input class="short" type="number" min="0" bind:value={order.typedSpeed} />
    <small>{t.speed.minimumHint(fastest)}</small>
  </label>
  <label>
    {t.launch.place.price(node.status?.symbol ?? '')}
    <input class="short" inputmode="decimal" pattern={AMOUNT_PATTERN} autocomplete="off" bind:value={order.typedPrice} />
    <small>{t.launch.place.priceHint}</small>
  </label>
</Card>

<style>
  .short {
    max-width: 12rem;
  }
  p small {
    font-size: var(--text-xs);
  }
</style>
