<script lang="ts" generics="T">
  // A page that lists things of one kind: while they load, when they cannot be read, when there are none, and when there are some.
  import Plus from '@lucide/svelte/icons/plus';
  import type { Snippet } from 'svelte';

  import { t } from '../lib/texts';
  import Command from '../parts/Command.svelte';
  import Empty from './Empty.svelte';
  import Notice from './Notice.svelte';
  import PageHeader from './PageHeader.svelte';
  import type { Icon } from './icon';

  interface Props {
    title: string;
    icon: Icon;
    /** Undefined until the first answer. */
    items: T[] | undefined;
    key: (item: T) => string;
    /** Why the last read failed. */
    problem?: string;
    /** The empty state, with the command that makes the first item. */
    empty: { title: string; hint: string; command?: string };
    create?: { href: string; text: string };
    item: Snippet<[T]>;
  }
  let { title, icon, items, key, problem, empty, create, item }: Props = $props();
</script>

{#snippet action()}
  {#if create}<a class="button primary" href={create.href}><Plus />{create.text}</a>{/if}
{/snippet}

<div class="page">
  <PageHeader {title}>{#if items?.length}{@render action()}{/if}</PageHeader>
  {#if problem}<Notice kind="bad" alert text={problem} />{/if}
  {#if items?.length}
    <div class="stack">
      {#each items as one (key(one))}{@render item(one)}{/each}
    </div>
  {:else if items}
    <Empty {icon} title={empty.title} hint={empty.hint}>
      <div class="stack ways">
        {@render action()}
        {#if empty.command}<Command text={empty.command} />{/if}
      </div>
    </Empty>
  {:else if !problem}
    <p class="soft">{t.loading}</p>
  {/if}
</div>

<style>
  .ways {
    justify-items: center;
    text-align: left;
  }
</style>
