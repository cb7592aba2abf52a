<script lang="ts">
  import { Polled } from '../lib/polled.svelte';
  import { mayTrade } from '../lib/scope';
  import { t } from '../lib/texts';
  import type { FunctionInfo } from '../lib/types';
  import Command from '../parts/Command.svelte';
  import FunctionCard from '../parts/FunctionCard.svelte';

  const EVERY_MS = 2_000;

  const functions = new Polled<FunctionInfo[]>('/v1/functions', EVERY_MS);
  const { value: all, problem } = $derived(functions);
  let mayChange = $state(false);

  void mayTrade().then((may) => (mayChange = may));
</script>

<div class="stack">
  <h1>{t.pages.functions}</h1>
  {#if problem}<div class="notice bad"><p>{problem}</p></div>{/if}
  {#each all ?? [] as info (info.name)}
    <FunctionCard {info} {mayChange} changed={functions.read} />
  {:else}
    {#if all}
      <div class="card stack">
        <h2>{t.functions.none}</h2>
        <p class="soft">{t.functions.noneHint}</p>
        <Command text={t.functions.example} />
      </div>
    {:else if !problem}
      <p class="card soft">{t.working}</p>
    {/if}
  {/each}
</div>
