<script lang="ts" generics="T extends { name: string }">
  // A list page that follows a route of the node.
  import type { ComponentProps, Snippet } from 'svelte';

  import { Polled } from '../lib/polled.svelte';
  import { mayTrade } from '../lib/scope';
  import ListPage from '../ui/ListPage.svelte';

  interface Props extends Pick<ComponentProps<typeof ListPage>, 'title' | 'icon' | 'empty' | 'create'> {
    path: string;
    /** Draws an item. It also learns whether the session may change things, and how to read the list again. */
    card: Snippet<[T, boolean, () => Promise<void>]>;
  }
  let { path, card, ...page }: Props = $props();

  const EVERY_MS = 2_000;

  // svelte-ignore state_referenced_locally
  const list = new Polled<T[]>(path, EVERY_MS);
  let mayChange = $state(false);

  void mayTrade().then((may) => (mayChange = may));
</script>

<ListPage {...page} items={list.value} problem={list.problem} key={({ name }) => name}>
  {#snippet item(one)}{@render card(one, mayChange, list.read)}{/snippet}
</ListPage>
