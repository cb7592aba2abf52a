<script lang="ts">
  import Box from '@lucide/svelte/icons/box';

  import { get, remove } from '../lib/api';
  import { size, time } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { mayTrade } from '../lib/scope';
  import { t } from '../lib/texts';
  import type { Workload } from '../lib/types';
  import { watching } from '../lib/watching';
  import Act from '../parts/Act.svelte';
  import Ask from '../parts/Ask.svelte';
  import Url from '../parts/Url.svelte';
  import Item from '../ui/Item.svelte';
  import ListPage from '../ui/ListPage.svelte';
  import Notice from '../ui/Notice.svelte';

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

  function facts({ kind, lease, ends_at, state, exit_code }: Workload) {
    const machine = node.leases.find(({ id }) => id === lease);
    return [
      t.containers.kind[kind],
      machine?.size && size(machine.size),
      machine?.region,
      !!ends_at && state !== 'ended' && t.containers.endsAt(time(ends_at)),
      typeof exit_code === 'number' && t.containers.exitCode(exit_code),
    ];
  }
</script>

<ListPage
  title={t.pages.containers}
  icon={Box}
  items={all}
  {problem}
  key={({ name }) => name}
  empty={t.containers.empty}
  create={{ href: '#/launch/container', text: t.containers.create }}
>
  {#snippet item(one)}
    <Item test="container" icon={Box} name={one.name} state={t.containers.state[one.state]} tone={tone(one)} facts={facts(one)}>
      {#snippet actions()}
        {#if one.lease}<a class="button small" href="#/machine/{one.lease}">{t.pages.machine}</a>{/if}
        {#if one.state !== 'ended'}
          <a class="button small" href="#/deployment/{one.name}">{t.pages.deployment}</a>
          {#if mayChange}<button class="small danger" onclick={() => (removing = one.name)}>{t.containers.remove}</button>{/if}
        {/if}
      {/snippet}
      {#if one.addresses.length}
        <div class="stack tight">{#each one.addresses as url, at (at)}<p><Url {url} /></p>{/each}</div>
      {/if}
      {#if one.problem}<Notice text={one.problem} />{/if}
      {#if one.log.length}
        <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
        <pre tabindex="0" aria-label={t.containers.log(one.name)}>{one.log.slice(-LOG_LINES).join('\n')}</pre>
      {/if}
    </Item>
  {/snippet}
</ListPage>

{#if removing}
  <Ask title={t.containers.removeTitle(removing)} close={() => (removing = undefined)}>
    <p>{t.containers.removeText}</p>
    <Act kind="primary danger" run={end(removing)}>{t.containers.remove}</Act>
  </Ask>
{/if}

<style>
  pre {
    max-height: 22rem;
  }
</style>
