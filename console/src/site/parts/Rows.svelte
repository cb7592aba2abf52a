<script lang="ts" generics="Item">
  // A table that shows a long list in pages.
  import type { Snippet } from 'svelte';

  import { t } from '../../lib/texts';

  interface Props {
    items: Item[];
    key: (item: Item) => string;
    /** Stands in place of an empty table. */
    none?: string;
    head: Snippet;
    row: Snippet<[Item]>;
  }
  let { items, key, none, head, row }: Props = $props();

  const PAGE = 50;

  let limit = $state(PAGE);
</script>

{#if items.length}
  <table>
    <thead><tr>{@render head()}</tr></thead>
    <tbody>{#each items.slice(0, limit) as item (key(item))}{@render row(item)}{/each}</tbody>
  </table>
  {#if items.length > limit}
    <div><button class="small" onclick={() => (limit += PAGE)}>{t.machines.more(Math.min(PAGE, items.length - limit))}</button></div>
  {/if}
{:else}
  <p class="soft">{none}</p>
{/if}
