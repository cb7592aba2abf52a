<script lang="ts">
  import { hourly, parseAmount } from '../lib/format';
  import { trait, values } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Offer } from '../lib/types';
  import Offers from '../parts/Offers.svelte';
  import Prices from '../parts/Prices.svelte';

  let vcpus = $state<number | null>(null);
  let least = $state<number | null>(null);
  let region = $state('');
  let image = $state('');
  let fact = $state('');
  let price = $state('');
  let points = $state<number | null>(null);
  let sort = $state<keyof typeof t.market.sorts>('price');

  const symbol = $derived(node.status?.symbol ?? '');
  const live = $derived((node.offers ?? []).filter((offer) => offer.digest && offer.unit.vcpus > 0));
  const regions = $derived(values(live, 'region'));
  const images = $derived(values(live, 'image'));

  const byPrice = (a: Offer, b: Offer) => Number(BigInt(a.price_per_second) - BigInt(b.price_per_second));
  const orders: Record<keyof typeof t.market.sorts, (a: Offer, b: Offer) => number> = {
    price: byPrice,
    memory: (a, b) => b.unit.memory_mib - a.unit.memory_mib || byPrice(a, b),
    cpu: (a, b) => b.unit.vcpus - a.unit.vcpus || byPrice(a, b),
    points: (a, b) => b.points - a.points || byPrice(a, b),
  };
  const shown = $derived.by(() => {
    const most = parseAmount(price);
    const fits = (offer: Offer) =>
      offer.unit.vcpus >= (vcpus ?? 0) &&
      offer.unit.memory_mib >= (least ?? 0) &&
      offer.points >= (points ?? 0) &&
      (!region || trait(offer, 'region').includes(region)) &&
      (!image || trait(offer, 'image').includes(image)) &&
      (!fact.trim() || offer.traits.some((one) => one.includes(fact.trim()))) &&
      (most === undefined || BigInt(offer.price_per_second) * 3600n <= most);
    return live.filter(fits).sort(orders[sort]);
  });

  // How many machines cost at most a price: a step for each offer that is shown.
  const depth = $derived.by(() => {
    const steps = [...shown].sort(byPrice).slice(0, 500);
    let units = 0;
    const points = steps.map((offer) => ({ price: Number(offer.price_per_second), units: (units += offer.units) }));
    const [low, high] = [points[0]?.price ?? 0, points.at(-1)?.price ?? 0];
    const x = (value: number) => (high > low ? ((value - low) / (high - low)) * 560 : 280) + 20;
    const y = (value: number) => 92 - (value / Math.max(1, units)) * 80;
    const path = points.map((point) => `H${x(point.price).toFixed(1)}V${y(point.units).toFixed(1)}`).join('');
    return { path: `M20 92${path}H600`, low, high, units };
  });
</script>

<div class="stack">
  <div class="row apart">
    <h1>{t.market.title}</h1>
    <p class="soft" role="status">{t.market.found(shown.length, live.length)}</p>
  </div>

  <form class="card filters" onsubmit={(event) => event.preventDefault()}>
    <label>{t.market.vcpus}<input type="number" min="1" bind:value={vcpus} /></label>
    <label>{t.market.memory}<input type="number" min="1" step="128" bind:value={least} /></label>
    <label>{t.market.price}<input inputmode="decimal" autocomplete="off" placeholder={symbol} bind:value={price} /></label>
    <label>{t.market.points}<input type="number" min="0" bind:value={points} /></label>
    <label>
      {t.market.region}
      <select bind:value={region}>
        <option value="">{t.market.any}</option>
        {#each regions as one (one)}<option>{one}</option>{/each}
      </select>
    </label>
    <label>
      {t.market.image}
      <select bind:value={image}>
        <option value="">{t.market.any}</option>
        {#each images as one (one)}<option>{one}</option>{/each}
      </select>
    </label>
    <label>{t.market.trait}<input autocomplete="off" placeholder="arch=x86_64" bind:value={fact} /></label>
    <label>
      {t.market.sort}
      <select bind:value={sort}>
        {#each Object.entries(t.market.sorts) as [key, name] (key)}<option value={key}>{name}</option>{/each}
      </select>
    </label>
  </form>

  {#if shown.length > 1 && depth.high > depth.low}
    <figure class="card">
      <figcaption class="row apart">
        <h2>{t.market.depth}</h2>
        <span class="soft">{depth.units}</span>
      </figcaption>
      <svg viewBox="0 0 620 96" preserveAspectRatio="none" role="img" aria-label={t.market.depthHint}>
        <path class="area" d="{depth.path}V92H20Z" />
        <path class="edge" d={depth.path} />
      </svg>
      <div class="row apart soft">
        <span>{hourly(BigInt(depth.low))} {symbol}{t.perHour}</span>
        <span>{hourly(BigInt(depth.high))} {symbol}{t.perHour}</span>
      </div>
    </figure>
  {/if}

  <Prices {vcpus} memory={least} />

  {#if shown.length}
    <div class="card list"><Offers offers={shown} name={t.market.title} rent /></div>
  {:else}
    <p class="card soft">{live.length ? t.market.empty : t.market.emptyBook}</p>
  {/if}
</div>

<style>
  .filters {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(7.4rem, 1fr));
    align-items: end;
    gap: 0.8rem;
  }
  figure {
    margin: 0;
  }
  svg {
    display: block;
    width: 100%;
    height: 90px;
    margin: 0.4rem 0;
  }
  .area {
    fill: var(--accent);
    opacity: 0.14;
  }
  .edge {
    fill: none;
    stroke: var(--accent);
    stroke-width: 2;
    vector-effect: non-scaling-stroke;
  }
  .list {
    padding: 0;
    overflow: hidden;
  }
</style>
