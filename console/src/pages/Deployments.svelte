<script lang="ts">
  import { hourly } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { Polled } from '../lib/polled.svelte';
  import { t } from '../lib/texts';
  import type { Deployment } from '../lib/types';
  import Pill from '../parts/Pill.svelte';
  import Spent from '../parts/Spent.svelte';

  const EVERY_MS = 3_000;
  const deployments = new Polled<Deployment[]>('/v1/deployments', EVERY_MS);
  const { value: all, problem } = $derived(deployments);

  const machines = (one: Deployment) => one.groups.flatMap((group) => group.machines);
  const wanted = (one: Deployment) => one.groups.reduce((sum, group) => sum + group.wanted, 0);
  const up = (one: Deployment) => machines(one).filter((machine) => machine.state === 'up').length;
  const rate = (one: Deployment) => machines(one).reduce((sum, machine) => sum + BigInt(machine.rate), 0n);
</script>

<div class="stack">
  <div class="row apart">
    <h1>{t.deployments.title}</h1>
    {#if all?.length}<a class="button primary" href="#/deploy">{t.deployments.make}</a>{/if}
  </div>
  {#each all ?? [] as one (one.name)}
    <article class="card stack" data-test="deployment">
      <div class="row apart">
        <div class="row">
          <a href="#/deployment/{one.name}"><b>{one.name}</b></a>
          <Pill text={t.deployments.state[one.state]} kind={one.trouble ? 'warn' : one.state === 'running' ? 'good' : ''} />
        </div>
        <span class="soft">
          {t.deployments.up(up(one), wanted(one))} · {hourly(rate(one))}&nbsp;{node.status?.symbol}{t.perHour}
        </span>
      </div>
      <Spent name={t.deployments.today} spent={one.spent_today} most={one.budget_per_day} />
      {#if one.trouble}<div class="notice"><p>{one.trouble}</p></div>{/if}
    </article>
  {:else}
    {#if all}
      <div class="card empty stack">
        <h2>{t.deployments.none}</h2>
        <p class="soft">{t.deployments.noneHint}</p>
        <a class="button primary" href="#/deploy">{t.deployments.make}</a>
      </div>
    {:else}
      <p class="card soft">{problem || t.working}</p>
    {/if}
  {/each}
</div>

<style>
  .empty {
    justify-items: center;
    padding: 2.5rem 1rem;
    text-align: center;
  }
</style>
