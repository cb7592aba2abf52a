<script lang="ts">
  import Blocks from '@lucide/svelte/icons/blocks';

  import { get, post } from '../lib/api';
  import { decimal, short, time } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import type { Application } from '../lib/types';
  import { watching } from '../lib/watching';
  import Act from '../parts/Act.svelte';
  import Amount from '../parts/Amount.svelte';
  import ConfidentialWorkers from '../parts/ConfidentialWorkers.svelte';
  import Pill from '../parts/Pill.svelte';
  import Card from '../ui/Card.svelte';
  import Message from '../ui/Message.svelte';
  import PageHeader from '../ui/PageHeader.svelte';

  const EVERY_MS = 5_000;
  const MOST_ROWS = 200;
  const CHOICES = ['for', 'against', 'abstain'] as const;
  const WON = ['succeeded', 'queued'];

  const path = $derived(`/v1/applications/${encodeURIComponent(route.id)}`);
  let one = $state.raw<Application | undefined>();
  let problem = $state('');

  const look = () => get<Application>(path).then(
    (found) => ([one, problem] = [found, '']),
    (error: Error) => (problem = error.message),
  );
  $effect(() => watching(EVERY_MS, () => void look()));

  const coins = (base: string) => `${decimal(BigInt(base))} ${node.status?.symbol}`;
  const up = $derived(one?.workers.filter((worker) => worker.alive).length ?? 0);
  const largest = $derived(Math.max(0, ...Object.values(Object.groupBy(one?.workers ?? [], (worker) => worker.host)).map((all) => all?.length ?? 0)));
  const own = $derived(one?.hosts.find((host) => host.host === node.status?.address));

  async function vote(proposal: string, choice: string) {
    await post(`${path}/votes`, { proposal, choice });
    await look();
  }
  async function carryOut(proposal: string) {
    await post(`${path}/proposals/${proposal}/execute`);
    await look();
  }
</script>

<div class="page">
  <PageHeader title={one?.name ?? t.pages.application} icon={Blocks} back={{ href: '#/applications', text: t.pages.applications }}>
    {#snippet badge()}
      {#if one}<Pill text={t.applications.up(up, one.workers.length)} kind={up && up === one.workers.length ? 'good' : 'warn'} />{/if}
    {/snippet}
  </PageHeader>
  {#if !one}
    <p class="card soft">{problem || t.loading}</p>
  {:else}
    <section class="card">
      <dl class="facts">
        <dt>{t.applications.address}</dt>
        <dd><code>{one.application}</code></dd>
        <dt>{t.applications.specification}</dt>
        <dd>{t.applications.version(one.version)}</dd>
        <dt>{t.applications.epoch}</dt>
        <dd>{one.epoch ? `${one.epoch}, ${t.applications.since(time(one.epoch_since))}` : t.applications.notYet}</dd>
        <dt>{t.applications.pay}</dt>
        <dd><Amount base={one.pay} /> {t.applications.payHint}</dd>
        <dt>{t.applications.pool}</dt>
        <dd><Amount base={one.pot} /></dd>
      </dl>
    </section>

    {#if one.proposals.length}
      <Card title={t.applications.votes}>
        {#each one.proposals.toReversed() as proposal (proposal.id)}
          <article class="stack tight" data-test="proposal">
            <div class="row apart">
              <Pill
                text={t.applications.state[proposal.state as keyof typeof t.applications.state] ?? proposal.state}
                kind={proposal.state === 'executed' ? 'good' : ''}
              />
              <span class="soft">{t.applications.until(time(proposal.voting_until))}</span>
            </div>
            <p class="text">{proposal.description}</p>
            <p class="soft">{t.applications.counted(coins(proposal.votes_for), coins(proposal.votes_against))}</p>
            {#if proposal.state === 'active' && own}
              <div class="row">
                {#each CHOICES as choice (choice)}
                  <Act run={() => vote(proposal.id, choice)}>{t.applications.choice[choice]}</Act>
                {/each}
              </div>
            {:else if WON.includes(proposal.state)}
              <div class="row"><Act run={() => carryOut(proposal.id)}>{t.applications.carryOut}</Act></div>
            {/if}
          </article>
        {/each}
      </Card>
    {/if}

    <Card title={t.applications.workers}>
      {#if one.workers.length}
        <table>
          <thead>
            <tr>
              <th>{t.applications.head.worker}</th>
              <th>{t.applications.head.state}</th>
              <th>{t.applications.head.validators}</th>
              <th class="wide">{t.applications.head.host}</th>
            </tr>
          </thead>
          <tbody>
            {#each one.workers.slice(0, MOST_ROWS) as worker (worker.name)}
              <tr data-test="worker">
                <td>{worker.name}</td>
                <td>{worker.alive ? t.applications.since(time(worker.alive_since)) : t.applications.silent}</td>
                <td>{t.applications.attested[worker.attested as keyof typeof t.applications.attested]}</td>
                <td class="wide"><code>{short(worker.host)}</code></td>
              </tr>
            {/each}
          </tbody>
        </table>
        {#if one.workers.length > MOST_ROWS}<p class="soft">{t.applications.more(one.workers.length - MOST_ROWS)}</p>{/if}
      {:else}
        <p class="soft">{t.applications.noWorker}</p>
      {/if}
    </Card>

    <ConfidentialWorkers {path} />

    <Card title={t.applications.hosts}>
      {#if largest}<p class="soft"><Message text={t.applications.spread(largest, one.workers.length, one.application)} /></p>{/if}
      {#if one.hosts.length}
        <table>
          <thead>
            <tr>
              <th>{t.applications.head.host}</th>
              <th>{t.applications.head.seats}</th>
              <th>{t.applications.head.due}</th>
              <th class="wide">{t.applications.head.misses}</th>
            </tr>
          </thead>
          <tbody>
            {#each one.hosts.slice(0, MOST_ROWS) as host (host.host)}
              <tr data-test="host">
                <td><code>{short(host.host)}</code>{host === own ? ` (${t.applications.you})` : ''}</td>
                <td>{host.seats}{host.leaving ? `, ${t.applications.leaving}` : ''}</td>
                <td><Amount base={host.due} /></td>
                <td class="wide">{host.misses}</td>
              </tr>
            {/each}
          </tbody>
        </table>
      {:else}
        <p class="soft">{t.applications.noHost}</p>
      {/if}
    </Card>

    <details class="card">
      <summary>{t.applications.specification}</summary>
      <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
      <pre tabindex="0" aria-label={t.applications.specification}>{one.document}</pre>
    </details>
  {/if}
</div>

<style>
  .text {
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
  pre {
    max-height: 30rem;
    margin-top: 1rem;
  }
</style>
