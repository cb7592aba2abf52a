<script lang="ts">
  import { get, post, remove } from '../lib/api';
  import { hourly, short, time } from '../lib/format';
  import { cost, isOpen } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import type { Bid } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import Addresses from '../parts/Addresses.svelte';
  import AddTime from '../parts/AddTime.svelte';
  import Amount from '../parts/Amount.svelte';
  import Command from '../parts/Command.svelte';
  import EndLease from '../parts/EndLease.svelte';
  import Grants from '../parts/Grants.svelte';
  import History from '../parts/History.svelte';
  import Ports from '../parts/Ports.svelte';
  import Snapshots from '../parts/Snapshots.svelte';
  import State from '../parts/State.svelte';
  import Steps from '../parts/Steps.svelte';
  import Terminal from '../parts/Terminal.svelte';
  import TimeLeft from '../parts/TimeLeft.svelte';
  import Uptime from '../parts/Uptime.svelte';
  import Usage from '../parts/Usage.svelte';

  const id = $derived(route.id);
  const lease = $derived(node.leases.find((one) => one.id === id));
  const known = $derived(node.bids.find((one) => one.id === id));
  const access = $derived(lease?.access ?? (lease?.state === 'ended' ? null : known?.access));
  const mine = $derived(lease?.role !== 'provider');
  const running = $derived(lease?.state === 'active');
  const coming = $derived(!access && (known ? ['seeking', 'accepted', 'settled', 'leased'].includes(known.phase) : lease?.state === 'opened'));
  const title = $derived(lease?.name ?? `${t.lease.unnamed} ${short(id)}`);

  let ending = $state<'close' | 'reject' | undefined>();
  let shell = $state(false);
  let explained = $state<Bid | undefined>();
  let lines = $state<string[]>([]);

  // What the book says of a bid is worked out for who asks.
  $effect(() => {
    if (known?.phase === 'seeking' || known?.phase === 'expired') {
      void get<Bid>(`/v1/bids/${known.id}`).then((bid) => (explained = bid), () => undefined);
    }
  });

  // The log of a machine that is on its way or runs, every few seconds while somebody looks.
  $effect(() => {
    if (!lease) return;
    const wanted = lease.id;
    const read = () =>
      document.hidden || void get<{ lines: string[] }>(`/v1/leases/${wanted}/console`).then((log) => (lines = log.lines), () => undefined);
    read();
    const timer = setInterval(read, 4_000);
    return () => clearInterval(timer);
  });

  const power = (wanted: string) => () => post(`/v1/leases/${id}/power`, { power: wanted });
</script>

{#if !lease && !known}
  <p class="card">{t.machine.unknown}</p>
{:else}
  <div class="stack">
    <div class="row apart">
      <div class="row">
        <h1>{title}</h1>
        {#if lease}<State {lease} />{/if}
      </div>
      {#if lease && isOpen(lease)}
        <div class="row">
          {#if running && mine}<button onclick={() => (ending = 'reject')}>{t.machine.reject}</button>{/if}
          <button class="danger" onclick={() => (ending = 'close')}>{t.machine.close}</button>
        </div>
      {/if}
    </div>

    {#if lease?.warning}<div class="notice"><p>{lease.warning}</p></div>{/if}
    {#if lease?.trouble && lease.state !== 'ended'}<div class="notice"><p>{lease.trouble}</p></div>{/if}
    {#if known?.failure}<div class="notice bad"><p>{known.failure}</p></div>{/if}

    {#if known && (known.phase === 'expired' || known.phase === 'cancelled')}
      <section class="card stack">
        <p>{t.machine.over[known.phase]}</p>
        {#if explained?.explanation}<p class="soft">{explained.explanation.text}</p>{/if}
        <div><a class="button primary" href="#/rent">{t.machine.again}</a></div>
      </section>
    {:else if coming}
      <section class="card stack" aria-live="polite">
        <Steps bid={known} {lease} />
        {#each known?.declines ?? [] as no (no.provider + no.code)}
          <p class="soft">{t.machine.declined(short(no.provider), no.detail)}</p>
        {/each}
        {#if explained?.explanation?.fit === 0}<p class="soft">{explained.explanation.text}</p>{/if}
        {#if known?.trouble}<p class="soft">{known.trouble}</p>{/if}
        {#if known?.phase === 'seeking'}
          <div class="row"><Act run={() => remove(`/v1/bids/${id}`)}>{t.machine.cancelBid}</Act></div>
        {/if}
      </section>
    {/if}

    {#if access && mine && lease?.state !== 'ended'}
      <section class="card stack">
        <div class="row apart">
          <h2>{t.machine.ssh}</h2>
          <button class="primary" onclick={() => (shell = !shell)}>{shell ? t.machine.closeTerminal : t.machine.terminal}</button>
        </div>
        <Command text="sublet lease ssh {lease?.name ?? id}" />
        {#if shell}<Terminal lease={id} />{/if}
        {#if lease}<Ports {lease} />{/if}
      </section>
    {/if}

    {#if lease && running && mine && !lease.granted}<Addresses {lease} />{/if}

    {#if lease}
      <div class="two">
        <section class="card stack">
          <div>
            <p class="big" data-test="cost"><Amount base={cost(lease, node.now)} /></p>
            <p class="soft">{lease.state === 'ended' ? t.machine.paid : t.lease.soFar}</p>
          </div>
          <TimeLeft {lease} />
          <dl class="facts">
            <dt>{t.machine.rate}</dt>
            <dd>{hourly(lease.rate)} {node.status?.symbol}{t.perHour}</dd>
            {#if lease.ended}
              <dt>{t.machine.ended}</dt>
              <dd data-test="reason">{time(lease.ended.at)}: {t.machine.reasons[lease.ended.reason] ?? lease.ended.reason}</dd>
              <dt>{t.machine.refunded}</dt>
              <dd data-test="refunded"><Amount base={lease.ended.refunded} /></dd>
            {:else if running}
              <dt>{t.machine.paidUntil}</dt>
              <dd>{time(lease.funded_until)}</dd>
            {/if}
            <dt>{mine ? t.machine.provider : t.machine.buyer}</dt>
            <dd><code>{mine ? lease.provider : lease.buyer}</code></dd>
            {#if lease.started_at}
              <dt>{t.machine.usage}</dt>
              <dd><a href="#/usage/{id}">{t.machine.records}</a></dd>
            {/if}
          </dl>
          {#if running && mine}
            <div class="row">
              <AddTime {id} />
              {#if lease.stopped}
                <Act run={power('start')}>{t.machine.start}</Act>
              {:else}
                <Act run={power('reboot')}>{t.machine.reboot}</Act>
                <Act run={power('stop')}>{t.machine.stop}</Act>
              {/if}
            </div>
          {/if}
        </section>
        <History {lease} />
      </div>
      {#if lease.started_at}<Uptime {id} />{/if}
      {#if running && (access || !mine)}<Usage {id} inside={mine} />{/if}
      {#if running && mine}<Grants {id} />{/if}
      {#if running && mine && access}<Snapshots {id} />{/if}
      <section class="card stack">
        <h2>{t.machine.log}</h2>
        <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
        <pre tabindex="0" aria-label={t.machine.log}>{(lines.length ? lines : lease.console).join('\n') || t.machine.noLog}</pre>
      </section>
    {/if}
  </div>
{/if}

{#if ending}<EndLease {id} way={ending} close={() => (ending = undefined)} />{/if}

<style>
  .two {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(22rem, 100%), 1fr));
    gap: 1rem;
  }
  pre {
    max-height: 22rem;
  }
</style>
