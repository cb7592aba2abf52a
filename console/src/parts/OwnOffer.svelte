<script lang="ts">
  // An offer of this node, whose prices and number can be changed where they stand.
  import { post, remove } from '../lib/api';
  import { RATE_PARTS, largestOf, ownRates, priceOf as priceAt, sellsLarger } from '../lib/cards';
  import { decimal, duration, editable, hourly, parseAmount, size } from '../lib/format';
  import { isStorageOffer, noticeOf, trait } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { MarketRates, Offer } from '../lib/types';
  import RateFields from '../selling/RateFields.svelte';
  import { type TypedRates, marketPrice, parseRates, premium as premiumOf } from '../selling/rates';
  import Badge from '../ui/Badge.svelte';
  import Notice from '../ui/Notice.svelte';
  import Act from './Act.svelte';
  import Amount from './Amount.svelte';
  import SuggestedPrice from './SuggestedPrice.svelte';

  let { offer, market }: { offer: Offer; market: MarketRates | undefined } = $props();
  const symbol = $derived(node.status?.symbol ?? '');
  const path = $derived(`/v1/offers/${offer.series}`);

  let editing = $state(false);
  let price = $state('');
  let units = $state(1);
  let shownUnits = 0;
  // A GiB costs too little to be priced by the hour.
  const isStorage = $derived(isStorageOffer(offer));
  const period = $derived(isStorage ? 30n * 86_400n : 3600n);
  const asked = $derived(BigInt(offer.price_per_second) * period);
  const rate = $derived((parseAmount(price) ?? 0n) / period);
  const rates = $derived(ownRates(offer));
  let typed = $state<TypedRates>({});
  const newRates = $derived(parseRates(typed));
  /** A rate card is compared by its largest machine. */
  const usual = $derived(marketPrice(market, largestOf(offer)));
  const premium = $derived(usual ? premiumOf(rates ? priceAt(rates, largestOf(offer)) : BigInt(offer.price_per_second), usual) : 0);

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
      rates && t.market.available(offer.units),
      trait(offer, 'region')[0],
      offer.speed && t.speed.short(offer.speed.claimed.single),
      notice && t.market.interruptible(duration(notice)),
      rule && ('fixed' in rule ? texts.fixed(priceOf(rule.fixed)) : texts.auto(priceOf(rule.auto.floor), priceOf(rule.auto.ceiling))),
      policy?.timetable && texts.timetable(policy.timetable, policy.time_zone ?? texts.hostZone),
      policy?.when_idle && texts.whenIdle,
      !offer.paused && (offer.refused ? t.provider.refused(offer.refused) : !offer.digest && t.provider.allLeased),
    ].filter(Boolean);
  });

  function edit() {
    [price, typed, units, editing] = [rule ? '' : editable(asked), {}, offer.units, true];
    shownUnits = units;
  }
  function changes() {
    // An announced offer states the units that are left. Sending those back would take the leased ones off sale for good.
    const count = units === shownUnits ? {} : { units };
    if (!rates) return keepsRule ? count : { ...count, price_per_second: String(rate) };
    const all = { ...rates, ...newRates };
    return Object.keys(typed).length ? { ...count, rates: Object.fromEntries(RATE_PARTS.map((part) => [part, String(all[part])])) } : count;
  }
  async function change() {
    const body = changes();
    if (Object.keys(body).length) await post(path, body);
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
      {#if rates}
        <p>{t.provider.card.sizes(size(offer.unit), sellsLarger(offer) && size(largestOf(offer)))}</p>
      {:else}
        <p>{isStorage ? t.volumes.offered(offer.units) : `${offer.units} × ${size(offer.unit)}`}</p>
      {/if}
      <small class="soft">{terms.join(' · ')}</small>
    </div>
    {#if !editing}
      <div class="price">
        {#if rates}
          {#each RATE_PARTS as part (part)}
            <p data-test={part}><b><Amount base={rates[part] * 3600n} {per} /></b> <span class="soft">{t.provider.card.per[part]}</span></p>
          {/each}
        {:else}
          <b><Amount base={asked || undefined} {per} /></b>
        {/if}
        {#if usual && asked}
          <Badge
            text={premium > 0 ? t.provider.above(premium) : premium < 0 ? t.provider.below(-premium) : t.provider.level}
            kind={premium > 0 ? 'warn' : 'good'}
          />
          {#if !rates}<br /><small class="soft">{t.provider.market(`${hourly(usual)} ${symbol}${t.perHour}`)}</small>{/if}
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
    {#if rates}
      {#if rule}<Notice kind="info" text={t.provider.policy.proportions} />{/if}
      <RateFields {rates} {market} bind:typed />
    {:else if rule}
      <Notice kind={keepsRule ? 'info' : 'warn'} text={t.provider.policy.endsRule} />
    {/if}
    <div class="row fields">
      <label>{t.provider.units}<input type="number" min="1" bind:value={units} /></label>
      {#if !rates}
        <label>{isStorage ? t.volumes.price : t.provider.price} ({symbol})<input inputmode="decimal" autocomplete="off" bind:value={price} /></label>
      {/if}
      <Act kind="primary" disabled={!(rates ? newRates : rate || keepsRule) || !units} run={change}>{t.provider.save}</Act>
      <button onclick={() => (editing = false)}>{t.cancel}</button>
    </div>
    {#if !isStorage && !rates}<SuggestedPrice {market} unit={offer.unit} use={(suggested) => (price = suggested)} />{/if}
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
