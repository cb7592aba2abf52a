<script lang="ts">
  // The node's proposal with the provider's own prices, the deposit, and the one button that does both.
  import { Checked } from '../launch/checked.svelte';
  import Deposit from '../launch/Deposit.svelte';
  import { canDeposit, depositFirst, larger, missingFor, missingForLimit, money } from '../launch/funds';
  import { post } from '../lib/api';
  import { priceOf, toRates } from '../lib/cards';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Finding, Proposal } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import Command from '../parts/Command.svelte';
  import Card from '../ui/Card.svelte';
  import Message from '../ui/Message.svelte';
  import Notice from '../ui/Notice.svelte';
  import Proposed from './Proposed.svelte';
  import RateFields from './RateFields.svelte';
  import { type TypedRates, marketPrice, parseRates } from './rates';

  /** What the check of the host has found. */
  let { found }: { found: Finding[] | undefined } = $props();
  const texts = t.provider.start;
  /** A price this many times above or below the market's mostly has a wrong unit. */
  const FAR = 10n;
  const PARAMETERS = { vcpu: 'vcpu_price', memory_gib: 'memory_price', disk_gib: 'disk_price' } as const;

  let typed = $state<TypedRates>({});
  let region = $state('');
  const asked = new Checked<Proposal>(() => {
    const prices = parseRates(typed);
    const query = Object.entries(prices ?? {}).map(([part, rate]) => `${PARAMETERS[part as keyof TypedRates]}=${rate}`);
    return prices && [`/v1/provider/proposal?${query.join('&')}`, null];
  });
  const proposal = $derived(asked.value);

  /** The bonds of a full host as far as the wallet goes, and at least that of one machine. */
  const deposit = $derived(
    proposal ? larger(missingFor(BigInt(proposal.min_deposit)), missingForLimit(BigInt(proposal.deposit) - BigInt(node.wallet?.floor ?? 0))) : 0n,
  );
  const isPartial = $derived(!!proposal && canDeposit(deposit) && deposit < missingFor(BigInt(proposal.deposit)));
  const lacksGas = $derived(node.wallet?.gas_wei === '0');
  /** Missing funds are what this page deposits. */
  const hasFault = $derived(found?.some(({ part, verdict }) => verdict === 'failed' && part !== 'funds'));
  const isRegionWrong = $derived(!/^[\w.-]{0,48}$/.test(region.trim()));
  const isFar = $derived.by(() => {
    const others = proposal && marketPrice(proposal.market, proposal.capacity);
    if (!proposal || !others) return false;
    const own = priceOf(toRates(proposal.rates), proposal.capacity);
    return own > others * FAR || own * FAR < others;
  });

  async function sell() {
    // What was on the screen is what is confirmed. The deposit changes the balance, and with it the proposal.
    const [offer, place] = [proposal!.offer, region.trim()];
    await depositFirst(deposit);
    await post('/v1/offers', { ...offer, traits: [...offer.traits, ...(place ? [`region=${place}`] : [])].sort() });
    await node.readOffers();
  }
</script>

<Card title={texts.prices} hint={proposal && t.provider.basis(proposal.market)}>
  {#if proposal}
    <RateFields rates={toRates(proposal.rates)} market={proposal.market} bind:typed />
    <label class="short">
      {t.market.region}
      <input autocomplete="off" aria-invalid={isRegionWrong} bind:value={region} />
      <small role={isRegionWrong ? 'alert' : undefined}>{isRegionWrong ? texts.wrongRegion : texts.regionHint}</small>
    </label>
  {:else if !asked.problem}
    <p class="soft">{t.loading}</p>
  {/if}
  {#if asked.problem}<Notice kind="bad" alert text={asked.problem} />{/if}
</Card>

{#if proposal}
  <Card title={texts.confirm} aria-busy={asked.isPending} data-test="proposal">
    <Proposed {proposal} />
    <p class="soft"><small><Message text={texts.capacityHint} /></small></p>
    {#if hasFault}<Notice text={texts.failed} />{/if}
    {#if isFar}<Notice text={texts.far} />{/if}
    {#if isPartial}<Notice text={texts.partial(money(proposal.deposit))} />{/if}
    {#if lacksGas}<Notice text={texts.gas}><Command text={node.wallet?.operator?.key ?? node.wallet?.address ?? ''} /></Notice>{/if}
    <Deposit amount={deposit} />
    <div class="row">
      <Act kind="primary large" disabled={!asked.isGood || !canDeposit(deposit) || lacksGas || isRegionWrong} run={sell}>
        {deposit ? texts.depositAndSell : texts.sell}
      </Act>
    </div>
  </Card>
{/if}

<style>
  .short input {
    max-width: 16rem;
  }
</style>
