<script lang="ts">
  // The top of a page: its only h1, with the page's actions as children.
  import ChevronLeft from '@lucide/svelte/icons/chevron-left';
  import type { Snippet } from 'svelte';

  import type { Icon } from './icon';

  interface Props {
    title: string;
    /** A line under the title. */
    hint?: string | Snippet;
    icon?: Icon;
    /** The list that this page is an item of. */
    back?: { href: string; text: string };
    /** Stands beside the title. */
    badge?: Snippet;
    children?: Snippet;
  }
  let { title, hint, icon: Glyph, back, badge, children }: Props = $props();
</script>

<div class="stack tight">
  {#if back}<a class="back" href={back.href}><ChevronLeft />{back.text}</a>{/if}
  <div class="head">
    <div class="what">
      {#if Glyph}<span class="tile"><Glyph /></span>{/if}
      <div>
        <div class="row">
          <h1>{title}</h1>
          {@render badge?.()}
        </div>
        {#if typeof hint === 'string'}
          <p class="soft">{hint}</p>
        {:else if hint}
          <div class="soft">{@render hint()}</div>
        {/if}
      </div>
    </div>
    {#if children}<div class="row">{@render children()}</div>{/if}
  </div>
</div>

<style>
  .head {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    min-height: 36px;
    justify-content: space-between;
    gap: var(--space-3) var(--space-5);
  }
  .what {
    display: flex;
    flex: 1 1 auto;
    align-items: center;
    gap: var(--space-4);
    min-width: 0;
    overflow-wrap: anywhere;
  }
  .tile {
    font-size: var(--text-xl);
  }
  .back {
    display: inline-flex;
    align-items: center;
    justify-self: start;
    min-height: 24px;
    color: var(--soft);
    text-decoration: none;
  }
  .back:hover {
    color: var(--accent);
  }
</style>
