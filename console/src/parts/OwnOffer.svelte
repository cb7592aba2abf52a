<script lang="ts">
  // An offer of this node, whose price and number can be changed where they stand.
  import { post, remove } from '../lib/api';
  import { decimal, duration, editable, hourly, parseAmount, size } from '../lib/format';
  import { isStorageOffer, noticeOf, trait } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { suggestPrice } from '../lib/selling';
  import { t } from '../lib/texts';
  import type { Offer } from '../lib/types';
  import Badge from '../ui/Badge.svelte';
  import Notice from '../ui/Notice.svelte';
  import Act from './Act.svelte';
  import Amount from './Amount.svelte';
  import SuggestedPrice from './SuggestedPrice.svelte';

  let { offer }: { offer: Offer } = $props();
  const symbol = $derived(node.status?.symbol ?? '');
  const path = $derived(`/v1/offers/${offer.series}`);

  let editing = $state(false);
  let price = $state('');
  let units = $state(1);
  // A GiB costs too little to be priced by the hour.
  const isStorage = $derived(isStorageOffer(offer));
  const period = $derived(isStorage ? 30n * 86_400n : 3600n);
  const asked = $derived(BigInt(offer.price_per_second) * period);
  const rate = $derived((parseAmount(price) ?? 0n) / period);
  const market = $derived(suggestPrice(node.offers, offer.unit, offer.provider)?.median);
  /** Percent above the market's price. */
  const premium = $derived(market ? Math.round((100 * Number(offer.price_per_second)) / Number(market) - 100) : 0);

  const per = $derived(isStorage ? t.volumes.perMonth : t.perHour);
  const rule = $derived(offer.policy?.price);
  /** Any price in a change ends the rule, so under a rule the field starts empty. */
  const keepsRule = $derived(!!rule && !price.trim());

  function priceOf(one: { per_second: string } | { usd_per_hour: string }): string {
    if ('per_second' in one) return `${decimal(BigInt(one.per_second) * period)} ${symbol}${per}`;
    return `$${decimal(((parseAmount(one.usd_per_hour) ?? 0n) * period) / 3600n)}${per}`;
  }
  const terms = $derived.by(() => {
    const [{ policy }, notice, texts] = [offer, noticeOf(offer), t.provider.policy];
    return [
      trait(offer, 'region')[0],
      notice && t.market.interruptible(duration(notice)),
      rule && ('fixed' in rule ? texts.fixed(priceOf(rule.fixed)) : texts.auto(priceOf(rule.auto.floor), priceOf(rule.auto.ceiling))),
      policy?.timetable && texts.timetable(policy.timetable, policy.time_zone ?? texts.hostZone),
      policy?.when_idle && texts.whenIdle,
      !offer.paused && (offer.refused ? t.provider.refused(offer.refused) : !offer.digest && t.provider.allLeased),
    ].filter(Boolean);
  });

  function edit() {
    [price, units, editing] = [rule ? '' : editable(asked), offer.units, true];
  }
  async function change() {
    await post(path, keepsRule ? { units } : { price_per_second: String(rate), units });
    editing = false;
    await node.readOffers();
  }
  async function withdraw() {
    await remove(path);
    await node.readOffers();
  }
</script>

<li class="stack tight" data-test="own-offer">
  <div class="row apart">
    <div class="what">
      <p>{isStorage ? t.volumes.offered(offer.units) : `${offer.units} × ${size(offer.unit)}`}</p>
      <small class="soft">{terms.join(' · ')}</small>
    </div>
    {#if !editing}
      <div class="price">
        <b><Amount base={asked || undefined} {per} /></b>
        {#if market && asked}
          <Badge
            text={premium > 0 ? t.provider.above(premium) : premium < 0 ? t.provider.below(-premium) : t.provider.level}
            kind={premium > 0 ? 'warn' : 'good'}
          />
          <br /><small class="soft">{t.provider.market(`${hourly(market)} ${symbol}${t.perHour}`)}</small>
        {/if}
      </div>
      <div class="row">
        <button class="small" onclick={edit}>{t.provider.edit}</button>
        <Act kind="small danger" run={withdraw}>{t.provider.withdraw}</Act>
      </div>
    {/if}
  </div>
  {#if offer.paused}<Notice kind="info" text={t.provider.paused(offer.paused)} />{/if}
  {#if editing}
    {#if rule}<Notice kind={keepsRule ? 'info' : 'warn'} text={t.provider.policy.endsRule} />{/if}
    <div class="row fields">
      <label>{t.provider.units}<input type="number" min="1" bind:value={units} /></label>
      <label>{isStorage ? t.volumes.price : t.provider.price} ({symbol})<input inputmode="decimal" autocomplete="off" bind:value={price} /></label>
      <Act kind="primary" disabled={!(rate || keepsRule) || !units} run={change}>{t.provider.save}</Act>
      <button onclick={() => (editing = false)}>{t.cancel}</button>
    </div>
    {#if !isStorage}<SuggestedPrice unit={offer.unit} use={(suggested) => (price = suggested)} />{/if}
  {/if}
</li>

<style>
  li:not(:first-child) {
    margin-top: var(--space-3);
    padding-top: var(--space-3);
    border-top: 1px solid var(--line);
  }
  .what,
  .price {
    flex: 1 1 16rem;
    overflow-wrap: anywhere;
  }
  .what p {
    font-weight: 550;
  }
  b {
    margin-right: var(--space-1);
  }
  .fields {
    align-items: end;
  }
  label {
    flex: 0 1 13rem;
  }
</style>
