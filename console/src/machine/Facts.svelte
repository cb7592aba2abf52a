<script lang="ts">
  // What a machine is, where it runs, and what it costs.
  import Server from '@lucide/svelte/icons/server';
  import Wallet from '@lucide/svelte/icons/wallet';

  import { duration, short, size, time } from '../lib/format';
  import { cost, isOpen } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { Polled } from '../lib/polled.svelte';
  import { isReserved } from '../lib/reservations';
  import { t } from '../lib/texts';
  import type { HostMaintenance, Lease, LeaseMaintenance } from '../lib/types';
  import Amount from '../parts/Amount.svelte';
  import ProviderName from '../parts/ProviderName.svelte';
  import TimeLeft from '../parts/TimeLeft.svelte';
  import Url from '../parts/Url.svelte';
  import Badge from '../ui/Badge.svelte';
  import Card from '../ui/Card.svelte';

  let { lease }: { lease: Lease } = $props();
  const texts = t.machine;
  const isPrepaid = $derived(isReserved(lease));
  const mine = $derived(lease.role !== 'provider');

  const EVERY_MS = 10_000;
  /** Percent of its claim that a machine must deliver to have kept it, and not to be far below it. */
  const [KEPT, FAR_BELOW] = [80, 50];
  const rented = new Polled<LeaseMaintenance[]>(() => (isOpen(lease) && mine ? '/v1/maintenance' : undefined), EVERY_MS);
  const own = new Polled<HostMaintenance>(() => (isOpen(lease) && !mine ? '/v1/provider/maintenance' : undefined), EVERY_MS);
  const announced = $derived(rented.value?.find((one) => one.lease === lease.id));
  const outage = $derived(announced ?? (own.value?.leases.some((one) => one.lease === lease.id) ? own.value.window : undefined));
</script>

<div class="grid">
  <Card title={texts.details} icon={Server} data-test="details">
    <dl class="facts">
      <dt>{texts.size}</dt>
      <dd>{lease.size ? size(lease.size) : t.none}</dd>
      <dt>{texts.image}</dt>
      <dd title={lease.image}>{lease.image?.split('@')[0] ?? t.none}</dd>
      <dt>{texts.region}</dt>
      <dd>{lease.region ?? texts.noRegion}</dd>
      {#if lease.speed}
        {const { claimed, percent } = $derived(lease.speed)}
        <dt>{t.speed.name}</dt>
        <dd data-test="speed">
          {t.speed.figures(claimed)}
          {#if percent != null}<Badge kind={percent >= KEPT ? 'good' : percent >= FAR_BELOW ? 'warn' : 'bad'} text={t.speed.delivered(percent)} />{/if}
        </dd>
      {/if}
      {#if outage}
        <dt>{texts.maintenance}</dt>
        <dd data-test="maintenance">
          <p>{t.reservations.span(time(outage.from, 'short'), time(outage.until, 'short'))}</p>
          {#if announced}
            <small class="soft">
              {texts.reactions[announced.reaction](time(announced.acts_at, 'short'))}
              {announced.objection ? texts.notWaiting(announced.objection) : ''}
            </small>
          {/if}
        </dd>
      {/if}
      {#if lease.notice}
        <dt>{t.provider.notice}</dt>
        <dd>{duration(lease.notice)}</dd>
      {/if}
      {#if mine}
        <dt>{texts.provider}</dt>
        <dd><ProviderName address={lease.provider} name={lease.provider_name} /></dd>
      {:else}
        <dt>{texts.buyer}</dt>
        <dd><code>{lease.buyer}</code></dd>
      {/if}
      {#if mine && lease.state === 'active'}
        <dt>{texts.addresses}</dt>
        <dd>
          {#each lease.addresses ?? [] as url, at (at)}
            <p><Url {url} /></p>
          {:else}
            {#if lease.granted}{t.none}{:else}<a href="#/machine/{lease.id}/network">{texts.addAddress}</a>{/if}
          {/each}
        </dd>
      {/if}
      {#if lease.private_address}
        <dt>{texts.privateAddress}</dt>
        <dd><code>{lease.private_address}</code></dd>
      {/if}
      {#if lease.granted}
        <dt>{texts.granted}</dt>
        <dd>{lease.granted}</dd>
      {/if}
      <dt>{texts.lease}</dt>
      <dd><code title={lease.id}>{short(lease.id)}</code></dd>
    </dl>
  </Card>

  <Card title={mine ? texts.cost : t.provider.net} icon={Wallet}>
    {#if isPrepaid}
      <p class="big" data-test="cost">{t.reservations.reserved}</p>
    {:else if !mine}
      <p><span class="big" data-test="net"><Amount base={lease.net_earnings ?? undefined} /></span> <span class="soft">{lease.ended ? '' : texts.claimed}</span></p>
    {:else}
      <p><span class="big" data-test="cost"><Amount base={cost(lease, node.now)} /></span> <span class="soft">{lease.ended ? texts.paid : t.lease.soFar}</span></p>
    {/if}
    <TimeLeft {lease} />
    <dl class="facts">
      <dt>{mine ? texts.rate : texts.buyerPays}</dt>
      <dd>{#if isPrepaid}{t.reservations.paid}{:else}<Amount base={BigInt(lease.rate) * 3600n} per={t.perHour} />{/if}</dd>
      {#if lease.ended}
        <dt>{texts.ended}</dt>
        <dd data-test="reason">{time(lease.ended.at)}: {texts.reasons[lease.reclaimed ? 'reclaimed' : lease.ended.reason] ?? lease.ended.reason}</dd>
        {#if !isPrepaid}
          <dt>{texts.refunded}</dt>
          <dd data-test="refunded"><Amount base={lease.ended.refunded} /></dd>
        {/if}
      {:else if lease.state === 'active'}
        <dt>{texts.paidUntil}</dt>
        <dd data-test="paid-until">{time(lease.funded_until)}</dd>
      {/if}
      {#if lease.started_at}
        <dt>{texts.usage}</dt>
        <dd><a href="#/usage/{lease.id}">{texts.records}</a></dd>
      {/if}
    </dl>
  </Card>
</div>
