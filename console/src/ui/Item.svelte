<script lang="ts">
  // One thing on a list page: its name and state, its actions, and below them its details.
  import type { Snippet } from 'svelte';

  import Badge from './Badge.svelte';
  import type { Icon } from './icon';

  interface Props {
    name: string;
    /** The thing's own page. */
    href?: string;
    icon: Icon;
    state?: string;
    tone?: '' | 'good' | 'warn' | 'bad';
    /** Short facts under the name. Empty ones are left out. */
    facts?: (string | false | null | undefined)[];
    test: string;
    actions?: Snippet;
    children?: Snippet;
  }
  let { name, href, icon: Glyph, state, tone = '', facts = [], test, actions, children }: Props = $props();
</script>

<article class="card stack" data-test={test}>
  <div class="row apart">
    <div class="what">
      <span class="tile"><Glyph /></span>
      <div>
        <div class="row">
          <h2>{#if href}<a class="name" {href}>{name}</a>{:else}{name}{/if}</h2>
          {#if state}<Badge text={state} kind={tone} dot />{/if}
        </div>
        <ul class="soft">
          {#each facts.filter(Boolean) as fact, at (at)}<li>{fact}</li>{/each}
        </ul>
      </div>
    </div>
    {#if actions}<div class="row">{@render actions()}</div>{/if}
  </div>
  {@render children?.()}
</article>

<style>
  article {
    overflow-wrap: anywhere;
  }
  .what {
    display: flex;
    flex: 1 1 16rem;
    align-items: center;
    gap: var(--space-3);
  }
  ul {
    font-size: var(--text-sm);
  }
  li {
    display: inline;
  }
  li + li::before {
    content: ' · ';
  }
</style>
