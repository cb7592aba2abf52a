<script lang="ts">
  import { get, remove } from '../lib/api';
  import { decimal } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { FunctionInfo, FunctionLog } from '../lib/types';
  import Act from './Act.svelte';
  import Pill from './Pill.svelte';

  let { info, mayChange, changed }: { info: FunctionInfo; mayChange: boolean; changed: () => Promise<void> } = $props();

  const TONES = { idle: '', starting: 'warn', blocked: 'warn', running: 'good', updating: 'good', ending: '' } as const;

  let output = $state('');
  let isAsking = $state(false);
  const path = $derived(`/v1/functions/${info.name}`);
  const problem = $derived(info.problem ?? info.address.problem);

  async function readOutput(): Promise<void> {
    const logs = await get<FunctionLog[]>(`${path}/logs`);
    output = logs.flatMap((log) => log.lines.map((line) => `${log.machine} | ${line}`)).join('\n') || t.functions.noOutput;
  }

  async function end(): Promise<void> {
    await remove(path);
    await changed();
  }
</script>

<article class="card stack" data-test="function">
  <div class="row">
    <h2>{info.name}</h2>
    <Pill text={t.functions.state[info.state]} kind={TONES[info.state]} />
    <span class="soft">{info.image}</span>
  </div>
  {#each info.address.urls as url, index (index)}<p><a href={url} target="_blank" rel="noreferrer">{url}</a></p>{/each}
  <div class="row apart">
    <span>{t.functions.machines(info.ready, info.machines)}</span>
    <span>{t.functions.requests(info.running, info.waiting)}</span>
    <span>{t.functions.invocations(info.invocations.count, info.invocations.millis, info.rejected)}</span>
    <span>{t.functions.spent(`${decimal(BigInt(info.spent))} ${node.status?.symbol ?? ''}`, info.machines > 0)}</span>
  </div>
  {#if problem}<div class="notice"><p>{problem}</p></div>{/if}
  {#if mayChange && info.state !== 'ending'}
    <div class="row">
      <Act kind="small" run={readOutput}>{t.functions.output}</Act>
      <button class="small" onclick={() => (isAsking = !isAsking)}>{isAsking ? t.functions.keep : t.functions.remove}</button>
      {#if isAsking}<Act kind="small danger" run={end}>{t.functions.confirm(info.name)}</Act>{/if}
    </div>
  {/if}
  {#if output}<pre>{output}</pre>{/if}
</article>

<style>
  article {
    overflow-wrap: anywhere;
  }
  pre {
    white-space: pre-wrap;
  }
</style>
