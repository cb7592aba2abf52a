<script lang="ts">
  // A provider's short name, which leads to its page. Names are not unique, so the address always stands beside it.
  import { short } from '../lib/format';
  import { providers } from '../lib/providers.svelte';

  let { address, name }: { address: string; name?: string | null } = $props();
  const known = $derived(name ?? providers.of(address)?.name);

  $effect(() => {
    if (!name) providers.refresh();
  });
</script>

<a href="#/providers/{address}" title={address}>{#if known}<span>{known}</span>{/if} <code>{short(address)}</code></a>

<style>
  a {
    text-decoration: none;
  }
  a:hover {
    text-decoration: underline;
  }
  span,
  code {
    white-space: nowrap;
  }
  span + code {
    color: var(--soft);
    font-size: var(--text-xs);
  }
</style>
