<script lang="ts">
  import CalendarClock from '@lucide/svelte/icons/calendar-clock';

  import { get } from '../lib/api';
  import { node } from '../lib/node.svelte';
  import { Polled } from '../lib/polled.svelte';
  import { lacksContract } from '../lib/reservations';
  import { mayTrade } from '../lib/scope';
  import { t } from '../lib/texts';
  import type { ReservationInfo, ReservationOffer } from '../lib/types';
  import Held from '../reserve/Held.svelte';
  import OnSale from '../reserve/OnSale.svelte';
  import Empty from '../ui/Empty.svelte';
  import Notice from '../ui/Notice.svelte';
  import PageHeader from '../ui/PageHeader.svelte';

  /** Holdings are read from the chain. */
  const EVERY_MS = 15_000;
  const texts = t.reservations;

  const held = new Polled<ReservationInfo[]>('/v1/reservations', EVERY_MS);
  let offers = $state.raw<ReservationOffer[] | undefined>();
  let problem = $state('');
  let isAllowed = $state(false);
  const hasOwnKey = $derived(!node.wallet?.operator && !node.voucher);
  const mayChange = $derived(isAllowed && hasOwnKey);

  /** Never polled: the node reads the chain for each sale. */
  async function readOffers() {
    try {
      [offers, problem] = [await get<ReservationOffer[]>('/v1/reservations/offers'), ''];
    } catch (error) {
      problem = (error as Error).message;
    }
  }

  function changed(all: ReservationInfo[]) {
    held.value = all;
    void node.readWallet().catch(() => undefined);
  }

  void readOffers();
  void mayTrade().then((may) => (isAllowed = may));
</script>

<div class="page">
  <PageHeader title={t.pages.reservations} hint={texts.hint} />
  {#if lacksContract(problem)}
    <Empty icon={CalendarClock} title={texts.absent} hint={texts.absentHint}><a class="button" href="#/market">{t.pages.market}</a></Empty>
  {:else}
    {#if !hasOwnKey}<Notice kind="info" text={texts.notOwnKey} />{/if}
    {#if held.problem}<Notice kind="bad" text={held.problem} />{/if}
    {#each held.value ?? [] as one (one.id)}
      <Held held={one} {mayChange} {changed} />
    {:else}
      {#if held.value}
        <Empty icon={CalendarClock} title={texts.none} hint={texts.noneHint} />
      {:else if !held.problem}
        <p class="soft">{t.loading}</p>
      {/if}
    {/each}
    <OnSale {offers} {problem} {mayChange} refresh={readOffers} bought={(all) => (changed(all), void readOffers())} />
  {/if}
</div>
