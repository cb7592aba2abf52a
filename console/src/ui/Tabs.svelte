<script lang="ts">
  // The parts of a page. Each tab is a link, so it has an address and the browser's history knows it.
  import type { Icon } from './icon';

  interface Props {
    label: string;
    tabs: { id: string; text: string; href: string; icon?: Icon; count?: number }[];
    current: string;
  }
  let { label, tabs, current }: Props = $props();
</script>

<nav aria-label={label}>
  {#each tabs as { id, text, href, icon: Glyph, count } (id)}
    <a {href} aria-current={id === current ? 'page' : undefined}>
      {#if Glyph}<Glyph />{/if}{text}{#if count !== undefined}<small>{count}</small>{/if}
    </a>
  {/each}
</nav>

<style>
  nav {
    display: flex;
    flex-wrap: wrap;
    gap: 0 var(--space-5);
    box-shadow: inset 0 -1px var(--line);
  }
  a {
    display: inline-flex;
    align-items: center;
    gap: 0.45em;
    padding: 0.6rem 0.1rem;
    border-bottom: 2px solid transparent;
    color: var(--soft);
    font-weight: 550;
    text-decoration: none;
  }
  a:hover {
    color: var(--text);
  }
  a[aria-current] {
    border-color: var(--accent);
    color: var(--accent);
  }
  small {
    padding: 0 0.45em;
    border-radius: 99px;
    background: var(--line);
    color: var(--text);
    font-size: var(--text-xs);
  }
</style>
