<script lang="ts">
  // A button that does something on the node: it says that it works, and why it did not.
  import type { Snippet } from 'svelte';

  import { t } from '../lib/texts';
  import Message from '../ui/Message.svelte';

  let {
    run,
    kind = '',
    disabled = false,
    children,
  }: { run: () => Promise<unknown>; kind?: string; disabled?: boolean; children: Snippet } = $props();
  let busy = $state(false);
  let problem = $state('');

  async function act() {
    [busy, problem] = [true, ''];
    try {
      await run();
    } catch (error) {
      problem = (error as Error).message;
    } finally {
      busy = false;
    }
  }
</script>

<button class={kind} disabled={busy || disabled} onclick={act}>
  {#if busy}{t.working}{:else}{@render children()}{/if}
</button>
{#if problem}<p class="problem" role="alert"><Message text={problem} /></p>{/if}

<style>
  .problem {
    flex-basis: 100%;
    color: var(--bad);
    overflow-wrap: anywhere;
  }
</style>
