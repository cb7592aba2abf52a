<script lang="ts">
  import { get } from '../lib/api';
  import { duration, short, time } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Partner, Reach, Status } from '../lib/types';
  import { watching } from '../lib/watching';
  import ProviderName from '../parts/ProviderName.svelte';
  import Badge from '../ui/Badge.svelte';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';
  import PageHeader from '../ui/PageHeader.svelte';
  import Stat from '../ui/Stat.svelte';
  import Stats from '../ui/Stats.svelte';

  const EVERY_MS = 10_000;

  /** Read here: events tell of peers, and not of counters. */
  let seen = $state.raw<Status | undefined>();
  let rates = $state.raw<Record<string, number>>({});
  const status = $derived(seen ?? node.status!);
  const counters = (of: Status) => of.gossip as Record<string, number>;
  let at = 0;
  let reach = $state<Reach | undefined>();
  let partners = $state<Partner[]>([]);

  function count(now: Status) {
    const minutes = (performance.now() - at) / 60_000;
    const more = ([name, value]: [string, number]) => [name, Math.round((value - (counters(seen!)[name] ?? 0)) / minutes)];
    if (seen) rates = Object.fromEntries(Object.entries(counters(now)).map(more));
    [seen, at] = [now, performance.now()];
  }
  const load = () => {
    void get<Status>('/v1/status').then(count, () => undefined);
    void get<Reach>('/v1/reach').then((found) => (reach = found), () => undefined);
    void get<Partner[]>('/v1/peers/history').then((found) => (partners = found), () => undefined);
  };
  $effect(() => watching(EVERY_MS, load));
</script>

<div class="page">
  <PageHeader title={t.pages.network} hint={t.network.hint} />
  <Stats>
    <Stat label={t.network.peers} hint={t.network.peersHint}>{status.peers.length}</Stat>
    <Stat label={t.network.book} hint={t.network.bids(status.book.bids)}>{status.book.offers}</Stat>
    <Stat label={t.network.lag} hint={t.network.lagHint}>{duration(status.chain_time - status.watched_until)}</Stat>
    <Stat label={t.network.reach}>{reach ? t.network.reached[reach.reached] : t.none}</Stat>
  </Stats>
  {#if reach?.remedy}<Notice text="{reach.because}: {reach.remedy}" />{/if}
  <Card title={t.network.node}>
    <dl class="facts">
      <dt>{t.network.version}</dt>
      <dd>{status.version}</dd>
      <dt>{t.network.account}</dt>
      <dd><code>{status.address}</code></dd>
      <dt>{t.network.chainId}</dt>
      <dd>{status.chain_id}</dd>
      <dt>{t.network.market}</dt>
      <dd><code>{status.market}</code></dd>
      {#if reach && !reach.remedy}<dt>{t.network.reach}</dt><dd>{reach.because}</dd>{/if}
      <dt>{t.network.addresses}</dt>
      <dd>{#each status.listen as address (address)}<code class="line">{address}</code>{/each}</dd>
    </dl>
  </Card>
  <div class="grid">
    <Card title={t.network.gossip} hint={t.network.gossipHint}>
      <dl class="facts">
        {#each Object.entries(counters(status)) as [name, times] (name)}
          <dt>{name.replaceAll('_', ' ')}</dt>
          <dd>{times} <span class="soft">{rates[name] ? t.network.aMinute(rates[name]) : ''}</span></dd>
        {/each}
      </dl>
    </Card>
    <Card title={t.network.partners}>
      {#each partners.slice(0, 30) as partner (partner.role + partner.account + partner.node)}
        <div>
          {#if partner.role === 'provider'}<ProviderName address={partner.account} />{:else}<code>{short(partner.account)}</code>{/if}
          <Badge text={partner.role} />
          {#each Object.entries(partner.seen) as [what, { times, last }] (what)}
            <p class="soft"><small>{what.replaceAll('_', ' ')} × {times}, {time(last)}</small></p>
          {/each}
        </div>
      {:else}
        <p class="soft">{t.network.noPartners}</p>
      {/each}
    </Card>
  </div>
</div>

<style>
  .line {
    display: block;
  }
</style>
