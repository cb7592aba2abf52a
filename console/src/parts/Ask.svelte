<script lang="ts">
  // A question in front of the page. Escape and the first button say no.
  import X from '@lucide/svelte/icons/x';
  import type { Snippet } from 'svelte';

  import { t } from '../lib/texts';

  let { title, close, children }: { title: string; close: () => void; children: Snippet } = $props();
  const id = $props.id();
  let dialog: HTMLDialogElement;

  $effect(() => dialog.showModal());
</script>

<dialog bind:this={dialog} onclose={close} aria-labelledby={id}>
  <div class="stack">
    <div class="head">
      <h2 {id}>{title}</h2>
      <button type="button" class="quiet" aria-label={t.cancel} title={t.cancel} onclick={() => dialog.close()}><X /></button>
    </div>
    {@render children()}
  </div>
</dialog>

<style>
  dialog {
    width: min(31rem, calc(100vw - 1.5rem));
    max-width: none;
    padding: 1.5rem;
    border: 1px solid var(--line);
    border-radius: var(--radius);
    background: var(--card);
    color: var(--text);
    box-shadow: var(--shadow-high);
    text-align: left;
    white-space: normal;
  }
  dialog::backdrop {
    background: rgb(10 14 22 / 55%);
  }
  .head {
    display: flex;
    align-items: start;
    justify-content: space-between;
    gap: var(--space-3);
  }
  h2 {
    font-size: var(--text-xl);
    overflow-wrap: anywhere;
  }
  button {
    min-height: 30px;
    padding: 0 0.4em;
    font-size: var(--text-lg);
  }
</style>
