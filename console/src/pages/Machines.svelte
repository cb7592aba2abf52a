<script lang="ts">
  import Plus from '@lucide/svelte/icons/plus';
  import Server from '@lucide/svelte/icons/server';

  import { matches, pending, rented } from '../lib/machines';
  import { isOpen } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import MachineTable from '../parts/MachineTable.svelte';
  import Empty from '../ui/Empty.svelte';
  import PageHeader from '../ui/PageHeader.svelte';
  import Tabs from '../ui/Tabs.svelte';

  const isPast = $derived(route.id === 'ended');
  const open = $derived(rented(node.leases).filter(isOpen));
  const ended = $derived(rented(node.leases).filter((lease) => !isOpen(lease)));
  const coming = $derived(pending(node.bids, node.leases));
  const [leases, bids] = $derived<[typeof open, typeof coming]>(isPast ? [ended, []] : [open, coming]);
  const hasAny = $derived(leases.length + bids.length > 0);
  const tabs = $derived([
    { id: 'open', text: t.machines.open, href: '#/machines', count: open.length + coming.length },
    { id: 'ended', text: t.machines.ended, href: '#/machines/ended', count: ended.length },
  ]);

  let words = $state('');
  const found = $derived(leases.filter((lease) => matches(lease, words)));
</script>

{#snippet create()}
  <a class="button primary" href="#/launch/machine"><Plus />{t.machines.create}</a>
{/snippet}

<div class="page">
  <PageHeader title={t.pages.machines}>{#if hasAny || isPast}{@render create()}{/if}</PageHeader>
  <Tabs label={t.pages.machines} {tabs} current={isPast ? 'ended' : 'open'} />
  {#if hasAny}
    <div class="card stack">
      <input type="search" aria-label={t.machines.search} placeholder={t.machines.search} bind:value={words} />
      {#if found.length || bids.length}<MachineTable leases={found} {bids} />{:else}<p class="soft">{t.machines.noMatch}</p>{/if}
    </div>
  {:else if isPast}
    <Empty icon={Server} title={t.machines.noneEnded} />
  {:else}
    <Empty icon={Server} title={t.machines.none} hint={t.machines.noneHint}>{@render create()}</Empty>
  {/if}
</div>

<style>
  input {
    max-width: 22rem;
  }
</style>
