<script lang="ts">
  import { t } from '../lib/texts';
  import Command from '../parts/Command.svelte';
  import Notice from '../ui/Notice.svelte';

  let { badLink }: { badLink: string } = $props();
</script>

<main class="card stack">
  <img src="/icon.svg" alt="" width="44" height="44" />
  <h1>{t.link.lockedTitle}</h1>
  {#if badLink}<Notice kind="bad" alert text="{t.link.badLink} {badLink}" />{/if}
  <p>{t.link.locked}</p>
  <Command text="sublet console" />
  <p class="soft">{t.link.lockedWhy}</p>
</main>

<style>
  main {
    width: min(28rem, 100% - 2rem);
    margin: 14vh auto 0;
    padding: 2rem;
  }
</style>
