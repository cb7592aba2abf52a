<script lang="ts">
  import ListChecks from '@lucide/svelte/icons/list-checks';

  import { get, post } from '../lib/api';
  import { decimal, duration, parseAmount } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { providers } from '../lib/providers.svelte';
  import { t } from '../lib/texts';
  import type { Job, Task, TaskLog } from '../lib/types';
  import Item from '../ui/Item.svelte';
  import Notice from '../ui/Notice.svelte';
  import Act from './Act.svelte';

  let { job, mayChange, changed }: { job: Job; mayChange: boolean; changed: () => Promise<void> } = $props();

  const TONES = { running: 'good', closing: '', paused: 'warn', done: 'good', failed: 'warn', cancelled: '' } as const;

  let failures = $state.raw<(Task & { log: string })[]>([]);
  let more = $state('');
  const added = $derived(more.trim() ? parseAmount(more) : 0n);
  const path = $derived(`/v1/jobs/${job.name}`);
  const symbol = $derived(node.status?.symbol ?? '');

  async function order(verb: string, body?: object): Promise<void> {
    await post(`${path}/${verb}`, body);
    [failures, more] = [[], ''];
    await changed();
  }

  async function readFailures(): Promise<void> {
    const tasks = await get<Task[]>(`${path}/tasks?state=failed&limit=10`);
    const log = async (task: Task): Promise<string> => (await get<TaskLog>(`${path}/tasks/${encodeURIComponent(task.name)}/log`)).text;
    failures = await Promise.all(tasks.map(async (task) => ({ ...task, log: mayChange ? await log(task) : '' })));
  }
</script>

<Item test="job" icon={ListChecks} name={job.name} state={t.jobs.state[job.state]} tone={TONES[job.state]} facts={[t.jobs.results(job.out)]}>
  {#snippet actions()}
    {#if mayChange && ['running', 'paused'].includes(job.state)}<Act kind="small danger" run={() => order('cancel')}>{t.jobs.cancel}</Act>{/if}
  {/snippet}
  <div class="stack tight">
    <meter min="0" max={job.tasks} value={job.done} aria-label={job.name}></meter>
    <div class="row apart">
      <b>{t.jobs.tasks(job.done, job.tasks, job.failed)}</b>
      {#if job.leases}<span>{t.jobs.machines(job.machines, job.leases)}</span>{/if}
      {#if job.seconds_left}<span>{t.jobs.left(duration(job.seconds_left))}</span>{/if}
      <span>{t.jobs.spent(decimal(BigInt(job.spent)), `${decimal(BigInt(job.budget))} ${symbol}`)}</span>
    </div>
  </div>
  {#if job.problem}<Notice text={job.problem} />{/if}
  {#each job.avoided as one (one.provider)}<p class="soft">{t.jobs.avoids(providers.label(one.provider), one.wrong_output)}</p>{/each}
  {#if job.failed}<div class="row"><Act kind="small" run={readFailures}>{t.jobs.showFailures}</Act></div>{/if}
  {#each failures as task (task.number)}
    <details>
      <summary>{task.name}: {task.problem}</summary>
      <pre>{task.log}</pre>
    </details>
  {/each}
  {#if mayChange && ['paused', 'failed', 'cancelled'].includes(job.state)}
    <div class="row resume">
      <label>{t.jobs.more} ({symbol})<input inputmode="decimal" autocomplete="off" placeholder="0" bind:value={more} /></label>
      <Act kind="primary" disabled={added === undefined} run={() => order('retry', { budget: String(BigInt(job.budget) + (added ?? 0n)) })}>
        {t.jobs.retry(job.tasks - job.done)}
      </Act>
    </div>
  {/if}
</Item>

<style>
  .resume {
    align-items: end;
  }
</style>
