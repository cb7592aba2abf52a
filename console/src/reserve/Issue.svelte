<script lang="ts">
  // Issues a series, with the warnings of `sublet reserve issue`.
  import { money } from '../launch/funds';
  import { post } from '../lib/api';
  import { parseAmount, percent } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { BPS, costOf, isCount, parseMoment, shareOf } from '../lib/reservations';
  import { t } from '../lib/texts';
  import type { IssueSeries, IssuedInfo } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import Amount from '../parts/Amount.svelte';
  import Ask from '../parts/Ask.svelte';
  import Count from './Count.svelte';

  let { issued, close }: { issued: (one: IssuedInfo) => void; close: () => void } = $props();
  const texts = t.reservations;
  /** 366 days. */
  const MAX_HOURS = 8_784;
  const MIN_BOND_BPS = 1_000;

  const unit = $state({ vcpus: 1, memory_mib: 512, disk_gib: 1, gpus: 0, disk_iops: 0, net_mbps: 0 });
  let units = $state(1);
  let hours = $state(24);
  let from = $state('');
  let typedPrice = $state('');
  let bondPercent = $state<number | null>(25);
  let returnPercent = $state<number | null>(50);

  const price = $derived(parseAmount(typedPrice) ?? 0n);
  const bondBps = $derived(Math.round((bondPercent ?? NaN) * 100));
  const returnBps = $derived(Math.round((returnPercent ?? NaN) * 100));
  const isBondValid = $derived(bondBps >= MIN_BOND_BPS && bondBps <= BPS);
  const isReturnValid = $derived(returnBps >= 0 && returnBps <= BPS);
  const total = $derived(isCount(units) && isCount(hours, MAX_HOURS) ? costOf(price, units, hours) : 0n);
  const hasSize = $derived(isCount(unit.vcpus) && isCount(unit.memory_mib) && [unit.disk_gib, unit.gpus].every((part) => part === 0 || isCount(part)));

  async function issue() {
    const start = parseMoment(from) || null;
    const series: IssueSeries = { unit, units, traits: [], start, hours, price: String(price), bond_bps: bondBps, return_bps: returnBps };
    issued(await post('/v1/provider/reservations', series));
    close();
  }
</script>

<Ask title={texts.issue.action} {close}>
  <div class="grid" style:--column="7rem">
    <label>{t.provider.vcpus}<input type="number" min="1" bind:value={unit.vcpus} /></label>
    <label>{t.provider.memoryField}<input type="number" min="64" step="64" bind:value={unit.memory_mib} /></label>
    <label>{t.provider.diskField}<input type="number" min="0" bind:value={unit.disk_gib} /></label>
    <label>{t.provider.gpus}<input type="number" min="0" bind:value={unit.gpus} /></label>
    <label>{texts.units}<input type="number" min="1" bind:value={units} /></label>
  </div>
  <label>{texts.price(node.status?.symbol ?? '')}<input inputmode="decimal" autocomplete="off" bind:value={typedPrice} /></label>
  <div class="grid" style:--column="12rem">
    <label>{texts.buy.from}<input type="datetime-local" bind:value={from} /><small>{texts.issue.fromHint}</small></label>
    <Count label={texts.hours} maximum={MAX_HOURS} bind:value={hours} />
    <label>
      {texts.issue.bond}
      <input type="number" min="10" max="100" step="any" aria-invalid={!isBondValid} bind:value={bondPercent} />
      <small>{texts.issue.bondHint}</small>
    </label>
    <label>
      {texts.issue.share}
      <input type="number" min="0" max="100" step="any" aria-invalid={!isReturnValid} bind:value={returnPercent} />
      <small>{texts.issue.shareHint}</small>
    </label>
  </div>
  <div aria-live="polite">
    <p class="soft">{texts.issue.locks}</p>
    <p class="big" data-test="bond"><Amount base={total && isBondValid ? shareOf(total, bondBps) : undefined} /></p>
    {#if total}<p class="soft"><small>{texts.issue.total(money(total))}</small></p>{/if}
  </div>
  <ul class="notice">
    {#each texts.issue.warnings(isReturnValid ? percent(returnBps, BPS) : t.none) as text, at (at)}<li><small>{text}</small></li>{/each}
  </ul>
  <Act kind="primary" disabled={!total || !hasSize || !isBondValid || !isReturnValid} run={issue}>{texts.issue.confirm}</Act>
</Ask>
