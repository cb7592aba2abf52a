<script lang="ts">
  import HandCoins from '@lucide/svelte/icons/hand-coins';

  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import Command from '../parts/Command.svelte';
  import Selling from '../parts/Selling.svelte';
  import Empty from '../ui/Empty.svelte';
  import PageHeader from '../ui/PageHeader.svelte';
</script>

<div class="page">
  {#if node.status?.provider}
    <Selling address={node.status.address} />
  {:else}
    <PageHeader title={t.pages.provider} />
    <Empty icon={HandCoins} title={t.provider.not} hint={t.provider.notHint}><Command text="sublet init --provider" /></Empty>
  {/if}
</div>
