<script lang="ts">
  // A list of rows with two fields each, such as variables and their values.
  import Plus from '@lucide/svelte/icons/plus';
  import X from '@lucide/svelte/icons/x';
  import { tick } from 'svelte';

  import { t } from '../lib/texts';
  import type { Pair } from './fields';

  interface Props {
    rows: Pair[];
    texts: { title: string; hint: string; name: string; value: string; add: string; examples: string[] };
    hint?: string;
  }
  let { rows = $bindable(), texts, hint = texts.hint }: Props = $props();
  let list: HTMLElement;

  async function add() {
    rows.push(['', '']);
    await tick();
    [...list.querySelectorAll('input')].at(-2)?.focus();
  }
</script>

<fieldset class="stack tight" bind:this={list}>
  <legend>{texts.title}</legend>
  <p class="soft">{hint}</p>
  {#each rows as row, at (row)}
    <div class="pair">
      <input aria-label="{texts.name} {at + 1}" placeholder={texts.examples[0]} required={!!row[1]} autocomplete="off" autocapitalize="none" spellcheck="false" bind:value={row[0]} />
      <input aria-label="{texts.value} {at + 1}" placeholder={texts.examples[1]} autocomplete="off" autocapitalize="none" spellcheck="false" bind:value={row[1]} />
      <button type="button" class="quiet" aria-label={t.launch.removeRow(`${texts.name} ${at + 1}`)} onclick={() => rows.splice(at, 1)}><X /></button>
    </div>
  {/each}
  <div><button type="button" class="small" onclick={add}><Plus />{texts.add}</button></div>
</fieldset>

<style>
  legend {
    font-size: var(--text-sm);
    font-weight: 550;
  }
  p {
    font-size: var(--text-xs);
  }
  .pair {
    display: grid;
    grid-template-columns: minmax(0, 1fr) minmax(0, 1fr) auto;
    gap: var(--space-2);
  }
  input {
    font-family: var(--mono);
    font-size: var(--text-sm);
  }
  .quiet {
    padding: 0 0.6em;
  }
</style>
