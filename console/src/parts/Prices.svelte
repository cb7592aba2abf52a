<script lang="ts">
  // The prices of everybody's leases of one size. They are medians, because two accounts of one person can trade at any price.
  import { size, tokens } from '../lib/format';
  import { medians } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { Polled } from '../lib/polled.svelte';
  import { t } from '../lib/texts';
  import type { Price } from '../lib/types';
  import Card from '../ui/Card.svelte';
  import Chart from '../ui/Chart.svelte';
  import Amount from './Amount.svelte';

  /** The minimum size. */
  let { vcpus, memory }: { vcpus: number | null; memory: number | null } = $props();

  const EVERY_MS = 30_000;
  const MAX_SIZES = 20;

  const prices = new Polled<Price[]>('/v1/prices', EVERY_MS);
  const all = $derived(prices.value ?? []);
  let chosen = $state('');

  // The size that is leased most often comes first.
  const sizes = $derived.by(() => {
    const times: Record<string, number> = {};
    for (const { unit } of all) {
      if (unit.vcpus >= Math.max(1, vcpus ?? 0) && unit.memory_mib >= (memory ?? 0)) times[size(unit)] = (times[size(unit)] ?? 0) + 1;
    }
    return Object.entries(times).sort(([, a], [, b]) => b - a).slice(0, MAX_SIZES).map(([name]) => name);
  });
  const shown = $derived(sizes.includes(chosen) ? chosen : sizes[0]);
  const history = $derived(medians(all.filter(({ unit }) => size(unit) === shown)));
  const last = $derived(history.at(-1));
</script>

<Card title={t.market.prices} hint={t.market.pricesHint}>
  {#if last}
    <div class="row apart">
      <select aria-label={t.market.size} bind:value={() => shown, (value) => (chosen = value ?? '')}>
        {#each sizes as one (one)}<option>{one}</option>{/each}
      </select>
      <p><span class="soft">{t.market.lastPrice}</span> <b data-test="price"><Amount base={last.price * 3600n} per={t.perHour} /></b></p>
    </div>
    <Chart
      label={t.market.prices}
      kind="step"
      unit="{node.status?.symbol}{t.perHour}"
      height={196}
      series={[{ name: t.market.median, points: history.map(({ at, price }) => ({ x: at, y: tokens(price * 3600n) })) }]}
    />
  {:else}
    <p class="soft">{prices.problem || (prices.value ? t.market.noPrices : t.loading)}</p>
  {/if}
</Card>

<style>
  select {
    width: auto;
    max-width: 100%;
  }
</style>
