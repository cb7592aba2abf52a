<script lang="ts">
  import { get } from '../lib/api';
  import { mayTrade } from '../lib/scope';
  import { t } from '../lib/texts';
  import type { Job } from '../lib/types';
  import { watching } from '../lib/watching';
  import Command from '../parts/Command.svelte';
  import JobCard from '../parts/JobCard.svelte';

  const EVERY_MS = 2_000;

  let all = $state.raw<Job[] | undefined>();
  let problem = $state('');
  let mayChange = $state(false);

  async function read(): Promise<void> {
    try {
      [all, problem] = [await get<Job[]>('/v1/jobs'), ''];
    } catch (error) {
      problem = (error as Error).message;
    }
  }
  $effect(() => watching(EVERY_MS, () => void read()));
  void mayTrade().then((may) => (mayChange = may));
</script>

<div class="stack">
  <h1>{t.pages.jobs}</h1>
  {#if problem}<div class="notice bad"><p>{problem}</p></div>{/if}
  {#each all ?? [] as job (job.name)}
    <JobCard {job} {mayChange} changed={read} />
  {:else}
    {#if all}
      <div class="card stack">
        <h2>{t.jobs.none}</h2>
        <p class="soft">{t.jobs.noneHint}</p>
        <Command text={t.jobs.example} />
      </div>
    {:else if !problem}
      <p class="card soft">{t.working}</p>
    {/if}
  {/each}
</div>
