<script lang="ts">
  // Moves a machine to another provider for the rest of its time, as `sublet migrate` does.
  import { untrack } from 'svelte';

  import { Checked } from '../launch/checked.svelte';
  import Choices from '../launch/Choices.svelte';
  import { money } from '../launch/funds';
  import { forRent, withSize } from '../launch/offers';
  import { SMALLEST, toSpeed } from '../launch/order.svelte';
  import { LONGEST_START, Quoted } from '../launch/quoted.svelte';
  import { post } from '../lib/api';
  import { speedOf } from '../lib/cards';
  import { duration } from '../lib/format';
  import { isAmong, isInterruptible, trait, values } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { providers } from '../lib/providers.svelte';
  import { t } from '../lib/texts';
  import type { Bid, BidCheck, Lease } from '../lib/types';
  import Ask from '../parts/Ask.svelte';
  import Notice from '../ui/Notice.svelte';
  import { showBid } from './actions';
  import Purchase from './Purchase.svelte';

  interface Props {
    lease: Lease;
    /** Whether the lease's bid is known to allow interruptible offers. */
    interruptible?: boolean;
    close: () => void;
  }
  let { lease, interruptible = false, close }: Props = $props();
  const texts = t.machine.migration;
  const MAX_PROVIDERS = 100;
  /** Seconds. */
  const SHORTEST_LEASE = 300;

  // Read once, so that the cost stays as it is shown.
  const { bid, offers, left, image } = untrack(() => {
    const bid = node.bids.find(({ id }) => id === lease.id);
    const image = `image=${lease.image?.split('@')[0]}`;
    const allowed = forRent(node.offers ?? []).filter((offer) => (lease.notice || interruptible || !isInterruptible(offer)) && isAmong(offer.provider, node.voucher?.providers));
    const others = withSize(allowed.filter((offer) => offer.provider !== lease.provider), bid?.unit ?? SMALLEST);
    const withImage = others.filter((offer) => offer.traits.includes(image));
    return { bid, offers: withImage.length ? withImage : others, left: Math.max(0, lease.funded_until - node.now), image };
  });
  const units = BigInt(bid?.units ?? 1);

  let region = $state('');
  let provider = $state('');
  let mode = $state('any');
  let withoutPorts = $state(false);
  let typedSpeed = $state<number | null>(null);
  const speed = $derived(toSpeed(typedSpeed));

  const inRegion = $derived(offers.filter((offer) => (!region || trait(offer, 'region').includes(region)) && speedOf(offer) >= speed));
  const cheapest = $derived(inRegion.filter((offer, at) => at < MAX_PROVIDERS && inRegion.findIndex((other) => other.provider === offer.provider) === at));
  const quoted = new Quoted(
    () => ({
      unit: bid?.unit ?? SMALLEST,
      units: Number(units),
      traits: [...(offers[0]?.traits.includes(image) ? [image] : []), ...(region ? [`region=${region}`] : [])],
      duration: Math.max(SHORTEST_LEASE, Math.floor(left)),
      max_activate_within: LONGEST_START,
      providers: provider ? [provider] : cheapest.map((offer) => offer.provider),
      interruptible: !!lease.notice || interruptible,
      min_speed: speed,
    }),
    () => offers,
  );
  const rate = $derived(quoted.limit);
  const options = $derived([withoutPorts && 'without_ports=true', typedSpeed !== null && `min_speed=${speed}`].filter(Boolean).join('&'));
  const query = $derived(options && `?${options}`);
  const body = $derived({
    provider: provider || null,
    traits: region ? [`region=${region}`, ...(offers[0]?.traits.includes(image) ? [image] : [])].sort() : null,
    max_rate: String(rate),
    live: mode === 'any' ? null : mode === 'live',
  });
  const check = new Checked<BidCheck>(() => (rate ? [`/v1/leases/${lease.id}/migrate/check${query}`, body] : undefined));
  const validators = $derived(BigInt(check.value?.validators_deposit ?? 0));

  const migrate = (path: string, body: object) => async () => {
    showBid(await post<Bid>(path, body));
    close();
  };
</script>

<Ask title={texts.title} {close}>
  <p>{texts.text}</p>
  <div class="grid" style:--column="11rem">
    <label>
      {t.launch.place.region}
      <select bind:value={region} onchange={() => (provider = '')}>
        <option value="">{texts.asRented}</option>
        {#each values(offers, 'region') as one (one)}<option>{one}</option>{/each}
      </select>
      {#if region}<small>{texts.regionHint}</small>{/if}
    </label>
    <label>
      {t.machine.provider}
      <select bind:value={provider}>
        <option value="">{texts.best}</option>
        {#each cheapest as offer (offer.provider)}
          <option value={offer.provider}>
            {providers.label(offer.provider)} · {money(BigInt(offer.price_per_second) * units * 3600n)}{t.perHour}
          </option>
        {/each}
      </select>
    </label>
  </div>
  <label>{t.speed.minimum}<input type="number" min="0" bind:value={typedSpeed} /><small>{texts.speedHint}</small></label>
  <Choices label={texts.mode} options={Object.entries(texts.modes).map(([value, [text = '', hint]]) => ({ value, text, hint }))} bind:value={mode} />
  <label class="check"><input type="checkbox" bind:checked={withoutPorts} />{texts.withoutPorts}</label>
  {#if (!rate && !quoted.isPending) || check.problem}<Notice alert text={check.problem || texts.none} />{/if}
  {#each check.isGood ? (check.value?.warnings ?? []) : [] as text (text)}<Notice {text} />{/each}
  <Purchase
    label={texts.cost(duration(left), money(rate * 3600n)) + (validators ? texts.validators(money(validators)) : '')}
    cost={rate && rate * BigInt(left) + validators}
    missing={check.isGood ? BigInt(check.value?.missing ?? 0) : 0n}
    action={texts.go}
    disabled={!check.isGood}
    run={migrate(`/v1/leases/${lease.id}/migrate${query}`, body)}
  />
</Ask>
