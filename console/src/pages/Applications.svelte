<script lang="ts">
  import { short } from '../lib/format';
  import { Polled } from '../lib/polled.svelte';
  import { t } from '../lib/texts';
  import type { ApplicationShort } from '../lib/types';

  const EVERY_MS = 10_000;
  const applications = new Polled<ApplicationShort[]>('/v1/applications', EVERY_MS);
  const { value: all, problem } = $derived(applications);
</script>

<div class="stack">
  <h1>{t.applications.title}</h1>
  {#each all?.toReversed() ?? [] as one (one.application)}
    <article class="card row apart" data-test="application">
      <div class="row">
        <a href="#/application/{one.application}"><b>{one.name}</b></a>
        <code>{short(one.application)}</code>
      </div>
      <span class="soft">{t.applications.short(one.version, one.epoch)}</span>
    </article>
  {:else}
    {#if all}
      <div class="card empty stack">
        <h2>{t.applications.none}</h2>
        <p class="soft">{t.applications.noneHint}</p>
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
