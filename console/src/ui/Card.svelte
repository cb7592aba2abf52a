<script lang="ts">
  // A section of a page, with a heading and optional actions beside it.
  import type { Snippet } from 'svelte';
  import type { HTMLAttributes } from 'svelte/elements';

  import type { Icon } from './icon';

  interface Props extends HTMLAttributes<HTMLElement> {
    title: string;
    hint?: string;
    icon?: Icon;
    actions?: Snippet;
  }
  let { title, hint, icon: Glyph, actions, children, ...rest }: Props = $props();
</script>

<section class="card stack" {...rest}>
  <div class="row apart">
    <div class="what">
      <h2>{#if Glyph}<span class="soft"><Glyph /></span>{/if}{title}</h2>
      {#if hint}<p class="soft"><small>{hint}</small></p>{/if}
    </div>
    {#if actions}<div class="row">{@render actions()}</div>{/if}
  </div>
  {@render children?.()}
</section>

<style>
  .what {
    flex: 1 1 10rem;
    min-width: 0;
    overflow-wrap: anywhere;
  }
  h2 span {
    margin-right: var(--space-2);
  }
</style>
