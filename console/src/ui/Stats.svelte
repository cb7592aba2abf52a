<script lang="ts">
  // A row of headline figures, which has two columns in a narrow window.
  import type { Snippet } from 'svelte';

  let { children }: { children: Snippet } = $props();
</script>

<div>{@render children()}</div>

<style>
  div {
    display: grid;
    grid-auto-flow: column;
    grid-auto-columns: minmax(0, 1fr);
    gap: var(--space-4);
  }
  @media (max-width: 1060px) {
    div {
      grid-auto-flow: row;
      grid-template-columns: repeat(2, minmax(0, 1fr));
      gap: var(--space-3);
    }
    div > :global(:last-child:nth-child(odd)) {
      grid-column: 1 / -1;
    }
  }
</style>
