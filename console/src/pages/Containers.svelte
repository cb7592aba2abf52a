<script lang="ts">
  import { get, remove } from '../lib/api';
  import { time } from '../lib/format';
  import { mayTrade } from '../lib/scope';
  import { t } from '../lib/texts';
  import type { Workload } from '../lib/types';
  import { watching } from '../lib/watching';
  import Act from '../parts/Act.svelte';
  import Ask from '../parts/Ask.svelte';
  import Command from '../parts/Command.svelte';
  import Pill from '../parts/Pill.svelte';
  import Url from '../parts/Url.svelte';

  const EVERY_MS = 3_000;
  const LOG_LINES = 12;

  let all = $state.raw<Workload[] | undefined>();
  let problem = $state('');
  let mayChange = $state(false);
  let removing = $state<string | undefined>();
  /** Counts removals, so that the answer to an earlier poll does not bring one back. */
  let revision = 0;

  const path = (name: string) => `/v1/workloads/${encodeURIComponent(name)}`;

  // The list omits what has ended. What ends while the page is open stays, or nobody would see its exit code and last lines.
  async function read() {
    const asked = revision;
    try {
      const listed = await get<Workload[]>('/v1/workloads');
      const gone = (all ?? []).filter(({ name }) => !listed.some((one) => one.name === name));
      const ended = await Promise.all(gone.map((one) => (one.state === 'ended' ? one : get<Workload>(path(one.name)))));
      if (asked === revision) [all, problem] = [[...listed, ...ended], ''];
    } catch (error) {
      problem = (error as Error).message;
    }
  }
  $effect(() => watching(EVERY_MS, () => void read()));
  void mayTrade().then((may) => (mayChange = may));

  const end = (name: string) => async () => {
    await remove(path(name));
    revision += 1;
    [all, removing] = [all?.filter((one) => one.name !== name), undefined];
  };

  function tone({ state, problem, exit_code }: Workload) {
    if (problem || exit_code || state === 'failed') return 'warn';
    return state === 'running' ? 'good' : '';
  }
</script>

<div class="stack">
  <h1>{t.containers.title}</h1>
  {#if problem}<div class="notice bad"><p>{problem}</p></div>{/if}
  {#each all ?? [] as one (one.name)}
    <article class="card stack" data-test="container">
      <div class="row apart">
        <div class="row">
          <h2>{one.name}</h2>
          <Pill text={t.containers.state[one.state]} kind={tone(one)} />
          <span class="soft">{t.containers.kind[one.kind]}</span>
          {#if one.ends_at && one.state !== 'ended'}<span class="soft">{t.containers.endsAt(time(one.ends_at))}</span>{/if}
          {#if typeof one.exit_code === 'number'}<b>{t.containers.exitCode(one.exit_code)}</b>{/if}
        </div>
        <div class="row">
          {#if one.lease}<a href="#/machine/{one.lease}">{t.pages.machine}</a>{/if}
          {#if one.state !== 'ended'}
            <a href="#/deployment/{one.name}">{t.pages.deployment}</a>
            {#if mayChange}<button class="small danger" onclick={() => (removing = one.name)}>{t.containers.remove}</button>{/if}
          {/if}
        </div>
      </div>
      {#each one.addresses as url, at (at)}<p><Url {url} /></p>{/each}
      {#if one.problem}<div class="notice"><p>{one.problem}</p></div>{/if}
      {#if one.log.length}
        <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
        <pre tabindex="0" aria-label={t.containers.log(one.name)}>{one.log.slice(-LOG_LINES).join('\n')}</pre>
      {/if}
    </article>
  {:else}
    {#if all}
      <div class="card empty stack">
        <h2>{t.containers.none}</h2>
        <p class="soft">{t.containers.noneHint}</p>
        <Command text="sublet run -d --name shop -p 80 nginx:1.27" />
      </div>
    {:else if !problem}
      <p class="card soft">{t.working}</p>
    {/if}
  {/each}
</div>

{#if removing}
  <Ask title={t.containers.removeTitle(removing)} close={() => (removing = undefined)}>
    <p>{t.containers.removeText}</p>
    <Act kind="danger" run={end(removing)}>{t.containers.remove}</Act>
  </Ask>
{/if}

<style>
  .empty {
    justify-items: center;
    padding: 2.5rem 1rem;
    text-align: center;
  }
  pre {
    max-height: 22rem;
  }
</style>
