<script lang="ts">
  import SearchX from '@lucide/svelte/icons/search-x';
  import SlidersHorizontal from '@lucide/svelte/icons/sliders-horizontal';
  import Store from '@lucide/svelte/icons/store';

  import { largestOf, sized, speedOf, valueOf } from '../lib/cards';
  import { parseAmount, rounded, tokens } from '../lib/format';
  import { byPrice, forSale, promisedUptime, trait, values } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { providers } from '../lib/providers.svelte';
  import { t } from '../lib/texts';
  import type { Offer } from '../lib/types';
  import MarketHeader from '../parts/MarketHeader.svelte';
  import Offers from '../parts/Offers.svelte';
  import Prices from '../parts/Prices.svelte';
  import Card from '../ui/Card.svelte';
  import Chart from '../ui/Chart.svelte';
  import Empty from '../ui/Empty.svelte';

  /** The plot of supply shows this many of the cheapest offers. */
  const MAX_STEPS = 500;

  type Numbers = Record<'vcpus' | 'memory' | 'disk' | 'gpus' | 'speed' | 'uptime' | 'hours', number | null>;
  const NONE: Numbers & Record<'region' | 'image' | 'ingress' | 'trait' | 'price', string> = {
    ...{ vcpus: null, memory: null, disk: null, gpus: null, speed: null, uptime: null, hours: null },
    ...{ region: '', image: '', ingress: '', trait: '', price: '' },
  };
  const orders: Record<keyof typeof t.market.sorts, (a: Offer, b: Offer) => number> = {
    price: byPrice,
    speed: (a, b) => speedOf(b) - speedOf(a) || byPrice(a, b),
    value: (a, b) => valueOf(b) - valueOf(a) || byPrice(a, b),
    memory: (a, b) => largestOf(b).memory_mib - largestOf(a).memory_mib || byPrice(a, b),
    cpu: (a, b) => largestOf(b).vcpus - largestOf(a).vcpus || byPrice(a, b),
    points: (a, b) => b.points - a.points || byPrice(a, b),
  };

  let filter = $state({ ...NONE });
  let sort = $state<keyof typeof orders>('price');
  let showMore = $state(false);

  const unit = $derived(`${node.status?.symbol ?? ''}${t.perHour}`);
  const live = $derived(forSale(node.offers));
  const isFiltered = $derived(Object.values(filter).some(Boolean));
  const shown = $derived.by(() => {
    const want = $state.snapshot(filter);
    const maxPrice = parseAmount(want.price);
    const fits = (offer: Offer) =>
      offer.unit.vcpus >= (want.vcpus ?? 0) &&
      offer.unit.memory_mib >= (want.memory ?? 0) &&
      offer.unit.disk_gib >= (want.disk ?? 0) &&
      speedOf(offer) >= (want.speed ?? 0) &&
      (offer.unit.gpus ?? 0) >= (want.gpus ?? 0) &&
      (!want.uptime || (promisedUptime(offer) ?? 0) >= want.uptime) &&
      (!want.hours || (providers.of(offer.provider)?.paid_seconds ?? 0) >= want.hours * 3600) &&
      (['region', 'image', 'ingress'] as const).every((key) => !want[key] || trait(offer, key).includes(want[key])) &&
      (!want.trait.trim() || offer.traits.some((one) => one.includes(want.trait.trim()))) &&
      (maxPrice === undefined || BigInt(offer.price_per_second) * 3600n <= maxPrice);
    // A rate card is listed at the size that is asked for.
    const size = { vcpus: Math.ceil(want.vcpus ?? 0), memory_mib: Math.ceil(want.memory ?? 0), disk_gib: Math.ceil(want.disk ?? 0) };
    return live.map((offer) => sized(offer, size)).filter(fits).sort(orders[sort]);
  });

  const supply = $derived.by(() => {
    let units = 0;
    const cheapest = shown.toSorted(byPrice).slice(0, MAX_STEPS);
    const points = cheapest.map((offer) => ({ x: tokens(BigInt(offer.price_per_second) * 3600n), y: (units += offer.units) }));
    return points.filter(({ x }, at) => x !== points[at + 1]?.x);
  });
</script>

{#snippet choose(key: 'region' | 'image')}
  <label>
    {t.market[key]}
    <select bind:value={filter[key]}>
      <option value="">{t.market.any}</option>
      {#each values(live, key) as one (one)}<option>{one}</option>{/each}
    </select>
  </label>
{/snippet}

<div class="page">
  <MarketHeader current="offers" />

  <section class="card list" aria-label={t.market.offers}>
    <form class="stack tight" onsubmit={(event) => event.preventDefault()}>
      <div class="filters">
        <label>{t.market.vcpus}<input type="number" min="1" placeholder={t.market.any} bind:value={filter.vcpus} /></label>
        <label>{t.market.memory}<input type="number" min="0" step="128" placeholder={t.market.any} bind:value={filter.memory} /></label>
        {@render choose('region')}
        {@render choose('image')}
        <label>
          {t.market.ingress}
          <select bind:value={filter.ingress}>
            <option value="">{t.market.any}</option>
            {#each t.market.ingresses as [key, text] (key)}<option value={key}>{text}</option>{/each}
          </select>
        </label>
        <label>
          {t.market.sort}
          <select bind:value={sort}>
            {#each Object.entries(t.market.sorts) as [key, name] (key)}<option value={key}>{name}</option>{/each}
          </select>
        </label>
        {#if showMore}
          <label>{t.market.disk}<input type="number" min="0" placeholder={t.market.any} bind:value={filter.disk} /></label>
          <label>{t.market.speed}<input type="number" min="0" placeholder={t.market.any} bind:value={filter.speed} /></label>
          <label>{t.market.gpus}<input type="number" min="0" placeholder={t.market.any} bind:value={filter.gpus} /></label>
          <label>{t.market.price}<input inputmode="decimal" autocomplete="off" placeholder={unit} bind:value={filter.price} /></label>
          <label>
            {t.market.uptime}
            <input type="number" min="0" max="100" step="any" placeholder={t.market.any} bind:value={filter.uptime} />
          </label>
          <label>{t.market.paidHours}<input type="number" min="0" placeholder={t.market.any} bind:value={filter.hours} /></label>
          <label>{t.market.trait}<input autocomplete="off" placeholder="arch=x86_64" bind:value={filter.trait} /></label>
        {/if}
      </div>
      <div class="row apart">
        <small class="soft" role="status">{t.market.found(shown.length, live.length)}</small>
        <span class="row">
          {#if isFiltered}<button type="button" class="quiet small" onclick={() => (filter = { ...NONE })}>{t.market.clear}</button>{/if}
          <button type="button" class="quiet small" aria-expanded={showMore} onclick={() => (showMore = !showMore)}>
            <SlidersHorizontal />{t.market.more}
          </button>
        </span>
      </div>
    </form>
    {#if shown.length}
      <Offers offers={shown} name={t.market.offers} image={filter.image} speed={filter.speed ?? 0} rent />
    {:else if live.length}
      <Empty bare icon={SearchX} title={t.market.empty} hint={t.market.emptyHint} />
    {:else if node.offers}
      <Empty bare icon={Store} title={t.market.emptyBook} hint={t.market.emptyBookHint}>
        <a class="button" href="#/network">{t.market.toNetwork}</a>
      </Empty>
    {/if}
  </section>

  <div class="grid" style:--column="24rem">
    <Prices vcpus={filter.vcpus} memory={filter.memory} />
    {#if supply.length > 1}
      <Card title={t.market.depth} hint={t.market.depthHint}>
        <Chart
          label={t.market.depth}
          kind="step"
          x={{ name: t.market.priceIn(unit), format: (price) => `${rounded(price)} ${unit}` }}
          unit={t.market.machines}
          format={rounded}
          max={4}
          height={248}
          series={[{ name: t.market.machines, points: supply }]}
        />
      </Card>
    {/if}
  </div>
</div>

<style>
  .list {
    padding: 0;
    overflow: hidden;
  }
  form {
    padding: var(--space-4) var(--space-5) var(--space-2);
  }
  .filters {
    display: grid;
    grid-template-columns: repeat(6, minmax(0, 1fr));
    align-items: end;
    gap: var(--space-3);
  }
  @media (max-width: 1060px) {
    form {
      padding-inline: var(--space-4);
    }
    .filters {
      grid-template-columns: repeat(3, minmax(0, 1fr));
      gap: var(--space-2);
    }
  }
</style>
