<script lang="ts">
  import { Refusal, get, remove } from '../lib/api';
  import { duration, hourly, short, time } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import type { Deployment } from '../lib/types';
  import { watching } from '../lib/watching';
  import Act from '../parts/Act.svelte';
  import Ask from '../parts/Ask.svelte';
  import Pill from '../parts/Pill.svelte';
  import Spent from '../parts/Spent.svelte';

  const EVERY_MS = 2_000;
  const MOST_EVENTS = 30;

  const name = $derived(route.id);
  const path = $derived(`/v1/deployments/${encodeURIComponent(name)}`);
  let one = $state.raw<Deployment | undefined>();
  let problem = $state('');
  let asking = $state(false);

  const lost = (error: Error) => {
    if (error instanceof Refusal && error.status === 404) one = undefined;
    problem = error instanceof Refusal && error.status === 404 ? t.deployments.gone(name) : error.message;
  };
  $effect(() => watching(EVERY_MS, () => void get<Deployment>(path).then((found) => (one = found), lost)));

  const machines = $derived(one?.groups.flatMap((group) => group.machines) ?? []);
  const rate = $derived(machines.reduce((sum, machine) => sum + BigInt(machine.rate), 0n));
  const symbol = $derived(node.status?.symbol ?? '');

  async function destroy() {
    one = await remove<Deployment>(path);
    asking = false;
  }
</script>

{#if !one}
  <div class="card stack">
    <h1>{name}</h1>
    <p>{problem || t.working}</p>
    <div><a class="button" href="#/deployments">{t.deployments.title}</a></div>
  </div>
{:else}
  <div class="stack">
    <div class="row apart">
      <div class="row">
        <h1>{one.name}</h1>
        <Pill text={t.deployments.state[one.state]} kind={one.trouble ? 'warn' : one.state === 'running' ? 'good' : ''} />
      </div>
      {#if one.state !== 'ending'}
        <div class="row">
          <a class="button" href="#/deploy/{one.name}">{t.deployments.change}</a>
          <button class="danger" onclick={() => (asking = true)}>{t.deployments.destroy}</button>
        </div>
      {/if}
    </div>
    {#if one.trouble}<div class="notice"><p>{one.trouble}</p></div>{/if}
    {#if one.paid_until}<p class="soft">{t.deployments.paidFor(duration(Math.max(0, one.paid_until - node.now)))}</p>{/if}

    <section class="card stack">
      <div>
        <p class="big" data-test="rate">{hourly(rate)}&nbsp;{symbol}{t.perHour}</p>
        <p class="soft">{t.deployments.now}</p>
      </div>
      <Spent name={t.deployments.today} spent={one.spent_today} most={one.budget_per_day} />
      <Spent name={t.deployments.total} spent={one.spent} most={one.budget_total} />
      <p class="soft">{t.deployments.spentHint}</p>
    </section>

    {#each one.groups as group (group.group)}
      <section class="card stack">
        <h2>{group.group} <span class="soft">({t.deployments.size(group.wanted, group.min, group.max)})</span></h2>
        {#if group.machines.length}
          <table>
            <thead>
              <tr>
                <th>{t.deployments.head.machine}</th>
                <th>{t.deployments.head.state}</th>
                <th class="wide">{t.deployments.head.provider}</th>
                <th>{t.deployments.head.price}</th>
              </tr>
            </thead>
            <tbody>
              {#each group.machines as machine (machine.lease)}
                <tr data-test="machine">
                  <td><a href="#/machine/{machine.lease}">{machine.host_name}</a></td>
                  <td>
                    {t.deployments.machine[machine.state]}{machine.current ? '' : `, ${t.deployments.old}`}
                    {#if machine.trouble}<p class="soft">{machine.trouble}</p>{/if}
                  </td>
                  <td class="wide"><code>{machine.provider ? short(machine.provider) : t.none}</code></td>
                  <td>{hourly(machine.rate)}&nbsp;{symbol}{t.perHour}</td>
                </tr>
              {/each}
            </tbody>
          </table>
        {:else}
          <p class="soft">{t.deployments.noMachine}</p>
        {/if}
      </section>
    {/each}

    {#if Object.keys(one.outputs).length}
      <section class="card stack">
        <h2>{t.deployments.outputs}</h2>
        <dl class="facts">
          {#each Object.entries(one.outputs) as [key, value] (key)}
            <dt>{key}</dt>
            <dd>{value ?? t.deployments.unknown}</dd>
          {/each}
        </dl>
      </section>
    {/if}

    <section class="card stack">
      <h2>{t.deployments.history}</h2>
      <ol class="stack">
        {#each one.events.toReversed().slice(0, MOST_EVENTS) as event, at (at)}
          <li>{event.text} <span class="soft">{time(event.at)}</span></li>
        {/each}
      </ol>
    </section>
    <details class="card">
      <summary>{t.deployments.document}</summary>
      <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
      <pre tabindex="0" aria-label={t.deployments.document}>{one.document}</pre>
    </details>
  </div>
{/if}

{#if asking && one}
  <Ask title={t.deployments.destroyTitle(one.name)} close={() => (asking = false)}>
    <p>{t.deployments.destroyText(machines.length)}</p>
    <Act kind="danger" run={destroy}>{t.deployments.destroy}</Act>
  </Ask>
{/if}

<style>
  ol {
    gap: 0.5rem;
  }
  summary {
    cursor: pointer;
    font-weight: 550;
  }
  pre {
    max-height: 30rem;
    margin-top: 1rem;
  }
</style>
