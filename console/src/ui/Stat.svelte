<script lang="ts">
  // A headline figure. Several of them stand in a `Stats`.
  import type { Snippet } from 'svelte';

  let { label, hint, test, children }: { label: string; hint?: string; test?: string; children: Snippet } = $props();
</script>

<div class="card">
  <p class="soft label">{label}</p>
  <p class="big" data-test={test}>{@render children()}</p>
  {#if hint}<p class="soft"><small>{hint}</small></p>{/if}
</div>

<style>
  div {
    display: grid;
    align-content: start;
    gap: var(--space-1);
    padding: var(--space-4) var(--space-5);
    overflow-wrap: anywhere;
  }
  .label {
    font-size: var(--text-sm);
    font-weight: 550;
  }
  .big :global(.amount) {
    white-space: normal;
  }
  .big :global(.unit) {
    color: var(--soft);
    font-size: var(--text-md);
    font-weight: 550;
    letter-spacing: 0;
  }
  @media (max-width: 860px) {
    div {
      padding: var(--space-3) var(--space-4);
    }
    .big {
      font-size: var(--text-xl);
    }
  }
</style>
