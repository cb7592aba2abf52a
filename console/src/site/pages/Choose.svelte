<script lang="ts">
  // The first page: asks for a network file.
  import { t } from '../../lib/texts';
  import Card from '../../ui/Card.svelte';
  import Notice from '../../ui/Notice.svelte';
  import PageHeader from '../../ui/PageHeader.svelte';
  import { MAX_FILE_BYTES, type Network, readNetwork } from '../lib/network';
  import { s } from '../texts';

  interface Props {
    problem: string;
    isOpening: boolean;
    /** Who must have signed, if the link says so. */
    publisher?: string;
    choose: (network: Promise<Network>) => void;
    retry?: () => void;
  }
  let { problem, isOpening, publisher, choose, retry }: Props = $props();
  let pasted = $state('');

  function pick(input: HTMLInputElement) {
    const file = input.files?.[0];
    if (!file) return;
    const wanted = publisher;
    // Enough to tell that a file is too large, without reading all of it.
    const start = file.slice(0, 2 * MAX_FILE_BYTES).text();
    choose(start.then((text) => readNetwork(text, wanted), () => Promise.reject(new Error(s.choose.unreadable))));
    // Choosing the same file again is then a change too.
    input.value = '';
  }
</script>

<svelte:head><title>{s.choose.title}</title></svelte:head>

<div class="page">
  <PageHeader title={s.choose.title} hint={s.choose.hint} />
  {#if problem}
    <Notice kind="bad" alert text={problem}>
      {#if retry}<button class="small" onclick={retry}>{s.choose.again}</button>{/if}
    </Notice>
  {/if}
  <div role="status" hidden={!isOpening}>{#if isOpening}<Notice kind="info" text={s.choose.opening} />{/if}</div>
  <Card title={s.choose.card} hint={s.choose.cardHint}>
    <label>{s.choose.file}<input type="file" accept=".json,application/json" onchange={(event) => pick(event.currentTarget)} /></label>
    <label>{s.choose.paste}<textarea bind:value={pasted} rows="6" spellcheck="false"></textarea></label>
    <div>
      <button class="primary" disabled={!pasted.trim() || isOpening} onclick={() => choose(readNetwork(pasted, publisher))}>
        {isOpening ? t.working : s.choose.open}
      </button>
    </div>
  </Card>
</div>

<style>
  .page {
    max-width: 42rem;
    margin: 0 auto;
  }
  textarea {
    font-family: var(--mono);
    resize: vertical;
  }
</style>
