<script lang="ts">
  import { get, post } from '../lib/api';
  import { decimal, duration, parseAmount, short } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Job, Task, TaskLog } from '../lib/types';
  import Act from './Act.svelte';
  import Pill from './Pill.svelte';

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

<article class="card stack" data-test="job">
  <div class="row apart">
    <div class="row">
      <h2>{job.name}</h2>
      <Pill text={t.jobs.state[job.state]} kind={TONES[job.state]} />
    </div>
    {#if mayChange && ['running', 'paused'].includes(job.state)}<Act kind="small" run={() => order('cancel')}>{t.jobs.cancel}</Act>{/if}
  </div>
  <progress max={job.tasks} value={job.done} aria-label={job.name}></progress>
  <div class="row apart">
    <span>{t.jobs.tasks(job.done, job.tasks, job.failed)}</span>
    {#if job.leases}<span>{t.jobs.machines(job.machines, job.leases)}</span>{/if}
    {#if job.seconds_left}<span>{t.jobs.left(duration(job.seconds_left))}</span>{/if}
    <span>{t.jobs.spent(decimal(BigInt(job.spent)), `${decimal(BigInt(job.budget))} ${symbol}`)}</span>
  </div>
  <p class="soft">{t.jobs.results(job.out)}</p>
  {#if job.problem}<div class="notice"><p>{job.problem}</p></div>{/if}
  {#each job.avoided as one (one.provider)}<p class="soft">{t.jobs.avoids(short(one.provider), one.wrong_output)}</p>{/each}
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
</article>

<style>
  article {
    overflow-wrap: anywhere;
  }
  progress {
    width: 100%;
    accent-color: var(--accent);
  }
  pre {
    white-space: pre-wrap;
  }
  .resume {
    align-items: end;
  }
</style>
