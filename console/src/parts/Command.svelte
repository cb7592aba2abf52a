<script lang="ts">
  import Check from '@lucide/svelte/icons/check';
  import Copy from '@lucide/svelte/icons/copy';

  import { t } from '../lib/texts';

  let { text }: { text: string } = $props();
  let copied = $state(false);

  async function copy() {
    await navigator.clipboard.writeText(text);
    copied = true;
    setTimeout(() => (copied = false), 2000);
  }
</script>

<div class="command">
  <code>{text}</code>
  <button type="button" class="small" onclick={copy}>{#if copied}<Check />{:else}<Copy />{/if}<span aria-live="polite">{copied ? t.copied : t.copy}</span></button>
</div>

<style>
  .command {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: 0.8rem;
    padding: 0.5rem 0.5rem 0.5rem 0.9rem;
    border-radius: var(--radius-sm);
    text-align: left;
    background: var(--sunk);
  }
  button {
    flex: none;
  }
  code {
    overflow-wrap: anywhere;
  }
</style>
