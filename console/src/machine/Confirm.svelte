<script lang="ts">
  // A button whose action loses something, so that it asks first.
  import { t } from '../lib/texts';
  import Act from '../parts/Act.svelte';
  import Ask from '../parts/Ask.svelte';

  interface Props {
    action: string;
    title: string;
    text: string;
    kind?: string;
    run: () => Promise<unknown>;
  }
  let { action, title, text, kind = '', run }: Props = $props();
  let asking = $state(false);

  async function confirmed() {
    await run();
    asking = false;
  }
</script>

<button class={kind} onclick={() => (asking = true)}>{action}</button>

{#if asking}
  <Ask {title} close={() => (asking = false)}>
    <p>{text}</p>
    <div class="row">
      <Act kind="primary danger" run={confirmed}>{action}</Act>
      <button onclick={() => (asking = false)}>{t.machine.keep}</button>
    </div>
  </Ask>
{/if}
