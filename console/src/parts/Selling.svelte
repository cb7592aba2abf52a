<script lang="ts">
  // The summary of a provider's own page: earnings, utilisation, offers, leases and health.
  import Plus from '@lucide/svelte/icons/plus';
  import Tag from '@lucide/svelte/icons/tag';

  import { money } from '../launch/funds';
  import { ownRates } from '../lib/cards';
  import { DAY, dayOf, lastDays } from '../lib/days';
  import { memory, tokens } from '../lib/format';
  import { isOpen, sum } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { Polled } from '../lib/polled.svelte';
  import { POINT, fees, utilisation } from '../lib/selling';
  import { t } from '../lib/texts';
  import type { Earnings, Proposal, Selling } from '../lib/types';
  import Series from '../reserve/Series.svelte';
  import NetByDay from '../selling/NetByDay.svelte';
  import Card from '../ui/Card.svelte';
  import Chart from '../ui/Chart.svelte';
  import Empty from '../ui/Empty.svelte';
  import Notice from '../ui/Notice.svelte';
  import Stat from '../ui/Stat.svelte';
  import Stats from '../ui/Stats.svelte';
  import Amount from './Amount.svelte';
  import Health from './Health.svelte';
  import MachineTable from './MachineTable.svelte';
  import NewOffer from './NewOffer.svelte';
  import OwnOffer from './OwnOffer.svelte';
  import Reclaims from './Reclaims.svelte';

  /** Whether the form of a new offer is open. */
  let { isPosting = $bindable() }: { isPosting: boolean } = $props();

  const EVERY_MS = 5_000;
  /** A statement reads the chain's logs, and a proposal the whole book. */
  const RARELY_MS = 30_000;
  const DAYS = 14;
  const RESOURCES = [
    ['vcpus', t.provider.vcpus, String],
    ['memory_mib', t.provider.memory, memory],
    ['disk_gib', t.provider.disk, (gib: number) => `${gib} GiB`],
    ['gpus', t.provider.gpus, String],
  ] as const;

  const selling = new Polled<Selling>('/v1/provider', EVERY_MS);
  const earnings = new Polled<Earnings>(() => `/v1/provider/earnings?from=${dayOf(node.now) - (DAYS - 1) * DAY}`, RARELY_MS);
  const proposal = new Polled<Proposal>('/v1/provider/proposal', RARELY_MS);

  const symbol = $derived(node.status?.symbol ?? '');
  const served = $derived(node.leases.filter((lease) => lease.role === 'provider'));
  const mine = $derived((node.offers ?? []).filter((offer) => offer.mine));
  const burned = $derived(served.flatMap(fees));
  const net = $derived(sum(node.leases.map((lease) => BigInt(lease.net_earnings ?? 0))));
  const today = $derived(earnings.value && (earnings.value.days.find(({ day }) => day === dayOf(node.now))?.net ?? '0'));
  /** AWS has fixed sizes, and gets no proposal. */
  const mayStart = $derived(!!proposal.value && !mine.some(ownRates));

  /** The plots go through all leases, so they follow the clock in steps. */
  const now = $derived(node.now - (node.now % 10) + 10);
  const days = $derived(lastDays(now - 1, DAYS));
  const dailyFees = $derived(days.map((day) => ({ x: day, y: tokens(sum(burned.filter(({ at }) => dayOf(at) === day).map(({ fee }) => fee))) })));
  const used = (part: 'vcpus' | 'memory_mib', capacity: number) =>
    days.map((day) => ({ x: day, y: utilisation(served, part, capacity, day, now) }));

  const resources = $derived(
    RESOURCES.map(([key, name, say]) => ({ name, say, held: selling.value?.held[key] ?? 0, all: selling.value?.capacity[key] ?? 0 })).filter(
      ({ all }) => all > 0,
    ),
  );
  const fullest = $derived(resources.toSorted((a, b) => b.held / b.all - a.held / a.all)[0]);
</script>

<Stats>
  <Stat label={t.provider.net} hint={t.provider.netHint} test="net"><Amount base={net} /></Stat>
  <Stat label={t.provider.today} hint={earnings.value && t.provider.lastDays(money(earnings.value.net), DAYS)}><Amount base={today} /></Stat>
  <Stat label={t.provider.unclaimed} hint={t.provider.leased(served.filter(({ state }) => state === 'active').length)}>
    <Amount base={earnings.value?.unclaimed} />
  </Stat>
  <Stat label={t.provider.utilisation} hint={fullest && t.provider.utilisationHint(fullest.name)} test="utilisation">
    {fullest ? `${Math.round((100 * fullest.held) / fullest.all)} %` : t.none}
  </Stat>
</Stats>

{#if earnings.problem}<Notice text={earnings.problem} />{/if}

{#if served.length}
  <div class="grid" style:--column="24rem">
    {#if earnings.value}<NetByDay earnings={earnings.value} {days} />{/if}
    {#if selling.value}
      {const { vcpus, memory_mib } = $derived(selling.value.capacity)}
      <Card title={t.provider.dailyUse}>
        <Chart
          label={t.provider.dailyUse}
          x="day"
          unit="%"
          max={100}
          height={180}
          series={[
            { name: t.provider.vcpus, points: used('vcpus', vcpus) },
            { name: t.provider.memory, points: used('memory_mib', memory_mib) },
          ]}
        />
      </Card>
    {/if}
  </div>
{/if}

<Card title={t.provider.offers}>
  {#snippet actions()}
    {#if mine.length && mayStart}<a class="button small" href="#/provider/start">{t.provider.start.anySize}</a>{/if}
  {/snippet}
  {#if mine.length}
    <ul>
      {#each mine as offer (offer.series)}<OwnOffer {offer} market={proposal.value?.market} />{/each}
    </ul>
  {:else}
    <Empty bare icon={Tag} title={t.provider.noOffers} hint={t.provider.noOffersHint}>
      <a class="button primary" href="#/provider/start">{t.provider.start.title}</a>
      <button onclick={() => (isPosting = true)}><Plus />{t.provider.newOffer}</button>
    </Empty>
  {/if}
</Card>

<Reclaims />

<Series />

<Card title={t.provider.leases}>
  {#if served.length}
    <MachineTable sold leases={served.toSorted((a, b) => Number(isOpen(b)) - Number(isOpen(a)))} />
  {:else}
    <p class="soft">{t.provider.noLeases}</p>
  {/if}
</Card>

<div class="grid" style:--column="24rem">
  <Card title={t.provider.capacity} hint={t.provider.capacityHint}>
    {#each resources as { name, held, all, say } (name)}
      <div class="stack tight">
        <p class="row apart"><span class="soft">{name}</span> <span>{t.provider.of(say(held), say(all))}</span></p>
        <meter min="0" max={all} value={held} aria-label={name}></meter>
      </div>
    {:else}
      <p class="soft">{selling.problem || t.loading}</p>
    {/each}
  </Card>
  {#if burned.length}
    <Card title={t.provider.dailyFees} hint={t.provider.feesHint(money(BigInt(node.wallet?.points ?? 0) * POINT))}>
      <Chart label={t.provider.dailyFees} kind="bars" x="day" unit={symbol} height={140} series={[{ name: t.provider.fees, points: dailyFees }]} />
    </Card>
  {/if}
</div>

<Health />

{#if isPosting}<NewOffer market={proposal.value?.market} close={() => (isPosting = false)} />{/if}
