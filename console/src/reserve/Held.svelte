<script lang="ts">
  // A reservation that this account holds.
  import CalendarClock from '@lucide/svelte/icons/calendar-clock';

  import { money } from '../launch/funds';
  import { remove } from '../lib/api';
  import { percent, short, size, time } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { BPS, HOUR, MIN_LEASE, hoursLeft, imagesOf, span } from '../lib/reservations';
  import { t } from '../lib/texts';
  import type { ReservationInfo } from '../lib/types';
  import Confirm from '../machine/Confirm.svelte';
  import Amount from '../parts/Amount.svelte';
  import ProviderName from '../parts/ProviderName.svelte';
  import Item from '../ui/Item.svelte';
  import Notice from '../ui/Notice.svelte';
  import Change, { type Way } from './Change.svelte';

  interface Props {
    held: ReservationInfo;
    mayChange: boolean;
    /** Takes all that the account holds after a change. */
    changed: (all: ReservationInfo[]) => void;
  }
  let { held, mayChange, changed }: Props = $props();
  const texts = t.reservations;

  let way = $state<Way | undefined>();
  const { id, series } = $derived(held);
  const phase = $derived(node.now < held.start ? 'upcoming' : node.now < held.end ? 'current' : 'over');
  const images = $derived(imagesOf(series));
  const isFree = $derived(held.free > 0 && phase !== 'over');
  const hasLaterHours = $derived(hoursLeft(held, node.now) > 1);
  const form = $derived.by(() => {
    const { vcpus, memory_mib, disk_gib, gpus } = series.unit;
    const machine = encodeURIComponent([vcpus, memory_mib, disk_gib, images[0] ?? ''].join());
    return `#/rent/${machine}/${series.provider}?gpus=${gpus ?? 0}&reservation=${id}`;
  });
  const nameOf = (lease: string) => node.leases.find((one) => one.id === lease)?.name ?? short(lease);
</script>

<Item
  name={texts.name(id)}
  icon={CalendarClock}
  state={texts.states[phase]}
  tone={phase === 'current' ? 'good' : ''}
  facts={[size(series.unit), texts.freeOf(held.free, held.units)]}
  test="reservation"
>
  {#snippet actions()}
    {#if mayChange && isFree}
      {#if held.longest_lease >= MIN_LEASE}<a class="button small primary" href={form}>{texts.start}</a>{/if}
      <button class="small" onclick={() => (way = 'sell')}>{texts.sell.action}</button>
      {#if hasLaterHours}<button class="small" onclick={() => (way = 'split')}>{texts.split.action}</button>{/if}
      <button class="small" onclick={() => (way = 'transfer')}>{texts.transfer.action}</button>
      {#if phase === 'current' && hasLaterHours}
        <button class="small danger" onclick={() => (way = 'giveBack')}>{texts.giveBack.action}</button>
      {/if}
    {/if}
    {#if mayChange && held.sales.length}
      <Confirm
        kind="small"
        action={texts.unlist.action}
        title="{texts.unlist.action}: {id}"
        text={texts.unlist.text}
        run={async () => changed(await remove(`/v1/reservations/${id}/sale`))}
      />
    {/if}
  {/snippet}
  <dl class="facts">
    <dt>{texts.hours}</dt>
    <dd>{span(held)} <span class="soft nowrap">({texts.hourCount((held.end - held.start) / HOUR)})</span></dd>
    <dt>{texts.provider}</dt>
    <dd><ProviderName address={series.provider} /></dd>
    <dt>{texts.images}</dt>
    <dd>{images.join(', ') || t.none}</dd>
    <dt>{texts.issuePrice}</dt>
    <dd><Amount base={series.price} per={t.perHour} /> <span class="soft">· {texts.offers.returns(percent(series.return_bps, BPS))}</span></dd>
    {#if held.uses.length}
      <dt>{texts.inUse}</dt>
      <dd>
        {#each held.uses as { lease, units } (lease)}<p>{texts.usedBy(units)} <a href="#/machine/{lease}">{nameOf(lease)}</a></p>{/each}
      </dd>
    {/if}
    {#if held.sales.length}
      <dt>{texts.onSale}</dt>
      <dd>{#each held.sales as { units, price }, at (at)}<p>{texts.sale(units, money(price))}</p>{/each}</dd>
    {/if}
  </dl>
  {#each held.uses as { lease, units, refund_at } (lease)}
    {#if refund_at}<Notice kind="info" text={texts.refund(units, time(refund_at))} />{/if}
  {/each}
</Item>

{#if way}<Change {held} {way} {changed} close={() => (way = undefined)} />{/if}
