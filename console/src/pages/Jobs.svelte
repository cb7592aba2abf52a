<script lang="ts">
  import { Polled } from '../lib/polled.svelte';
  import { mayTrade } from '../lib/scope';
  import { t } from '../lib/texts';
  import type { Job } from '../lib/types';
  import Command from '../parts/Command.svelte';
  import JobCard from '../parts/JobCard.svelte';

  const EVERY_MS = 2_000;

  const jobs = new Polled<Job[]>('/v1/jobs', EVERY_MS);
  const { value: all, problem } = $derived(jobs);
  let mayChange = $state(false);

  void mayTrade().then((may) => (mayChange = may));
</script>

<div class="stack">
  <h1>{t.pages.jobs}</h1>
  {#if problem}<div class="notice bad"><p>{problem}</p></div>{/if}
  {#each all ?? [] as job (job.name)}
    <JobCard {job} {mayChange} changed={jobs.read} />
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
