<script lang="ts">
  import { post } from '../lib/api';
  import { DAY } from '../lib/days';
  import { parseAmount, parseDuration } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { MarketRates } from '../lib/types';
  import Act from './Act.svelte';
  import Ask from './Ask.svelte';
  import SuggestedPrice from './SuggestedPrice.svelte';

  let { market, close }: { market: MarketRates | undefined; close: () => void } = $props();

  const unit = $state({ vcpus: 1, memory_mib: 512, disk_gib: 1, gpus: 0, disk_iops: 0, net_mbps: 0 });
  let units = $state(1);
  let price = $state('');
  const rate = $derived((parseAmount(price) ?? 0n) / 3600n);
  /** Seconds: the shortest and the longest notice that an offer may state. */
  const [MIN_NOTICE, MAX_NOTICE] = [60, DAY];
  let typedNotice = $state('');
  const notice = $derived(parseDuration(typedNotice) ?? 0);
  const isNoticeWrong = $derived(!!typedNotice.trim() && (notice < MIN_NOTICE || notice > MAX_NOTICE));

  async function offer(): Promise<void> {
    await post('/v1/offers', {
      unit,
      units,
      price_per_second: String(rate),
      bond_seconds: 600,
      min_duration: 300,
      max_duration: 30 * DAY,
      activate_within: 300,
      burn: false,
      traits: notice ? [`interruptible=${notice}s`] : [],
    });
    await node.readOffers();
    close();
  }
</script>

<Ask title={t.provider.newOffer} {close}>
  <div class="grid" style:--column="7rem">
    <label>{t.provider.vcpus}<input type="number" min="1" bind:value={unit.vcpus} /></label>
    <label>{t.provider.memoryField}<input type="number" min="64" step="64" bind:value={unit.memory_mib} /></label>
    <label>{t.provider.diskField}<input type="number" min="0" bind:value={unit.disk_gib} /></label>
  </div>
  <div class="grid" style:--column="9rem">
    <label>{t.provider.units}<input type="number" min="1" bind:value={units} /></label>
    <label>{t.provider.price} ({node.status?.symbol})<input inputmode="decimal" autocomplete="off" bind:value={price} /></label>
  </div>
  <SuggestedPrice {market} {unit} use={(suggested) => (price = suggested)} />
  <label>
    {t.provider.notice}
    <input autocomplete="off" aria-invalid={isNoticeWrong} bind:value={typedNotice} />
    <small>{isNoticeWrong ? t.provider.wrongNotice : t.provider.noticeHint}</small>
  </label>
  <Act kind="primary" disabled={!rate || !units || isNoticeWrong} run={offer}>{t.provider.post}</Act>
</Ask>
