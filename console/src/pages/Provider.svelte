<script lang="ts">
  import Plus from '@lucide/svelte/icons/plus';

  import { node } from '../lib/node.svelte';
  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import Selling from '../parts/Selling.svelte';
  import Abuse from '../selling/Abuse.svelte';
  import Demand from '../selling/Demand.svelte';
  import Invitation from '../selling/Invitation.svelte';
  import Maintenance from '../selling/Maintenance.svelte';
  import Start from '../selling/Start.svelte';
  import Statement from '../selling/Statement.svelte';
  import PageHeader from '../ui/PageHeader.svelte';
  import Tabs from '../ui/Tabs.svelte';

  const PARTS = { demand: Demand, earnings: Statement, maintenance: Maintenance, abuse: Abuse };
  const tabs = Object.entries(t.provider.tabs).map(([id, text]) => ({ id, text, href: `#/provider${id === 'summary' ? '' : `/${id}`}` }));

  // The page is mounted anew for another tab.
  const Part = Object.hasOwn(PARTS, route.id) ? PARTS[route.id as keyof typeof PARTS] : undefined;
  let isPosting = $state(false);
</script>

<div class="page">
  {#if !node.status?.provider}
    <PageHeader title={t.pages.provider} />
    <Invitation />
  {:else if route.id === 'start'}
    <Start />
  {:else}
    <div class="stack tight">
      <PageHeader title={t.pages.provider} hint={t.provider.hint}>
        <a class="button" href="#/providers/{node.status.address}">{t.provider.profile}</a>
        {#if !Part}<button class="primary" onclick={() => (isPosting = true)}><Plus />{t.provider.newOffer}</button>{/if}
      </PageHeader>
      <Tabs label={t.pages.provider} {tabs} current={Part ? route.id : 'summary'} />
    </div>
    {#if Part}<Part />{:else}<Selling bind:isPosting />{/if}
  {/if}
</div>
