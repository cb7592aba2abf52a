<script lang="ts">
  // Power, migration and the end of a lease; for a provider, isolation.
  import ArrowRightLeft from '@lucide/svelte/icons/arrow-right-left';
  import Ban from '@lucide/svelte/icons/ban';
  import Power from '@lucide/svelte/icons/power';
  import Trash from '@lucide/svelte/icons/trash-2';
  import Unplug from '@lucide/svelte/icons/unplug';

  import { post } from '../lib/api';
  import { t } from '../lib/texts';
  import type { Isolation, Lease } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';
  import { power } from './actions';
  import Confirm from './Confirm.svelte';
  import Migrate from './Migrate.svelte';

  let { lease, end }: { lease: Lease; end: (way: 'close' | 'reject') => void } = $props();
  const texts = t.machine.manage;
  const deployment = $derived(lease.labels?.deployment);
  let migrating = $state(false);
  /** The node tells it only in answer to a change. */
  let isIsolated = $state<boolean | undefined>();

  const isolate = (isolated: boolean) => async () => {
    isIsolated = (await post<Isolation>(`/v1/leases/${lease.id}/isolate`, { isolated })).isolated;
  };
</script>

{#if lease.role === 'provider'}
  <Card title={texts.isolation} icon={Unplug} hint={texts.isolationHint}>
    {#snippet actions()}
      <Act run={isolate(true)}>{texts.isolate}</Act>
      <Act run={isolate(false)}>{texts.reconnect}</Act>
    {/snippet}
    {#if isIsolated !== undefined}<Notice kind="info" alert text={isIsolated ? texts.isolated : texts.connected} />{/if}
  </Card>
{:else}
  <Card title={texts.power} icon={Power} hint={texts.powerHint}>
    {#snippet actions()}
      {#if lease.stopped}
        <Act kind="primary" run={() => power(lease.id, 'start')}>{t.machine.start}</Act>
      {:else}
        <Confirm action={t.machine.reboot} title={texts.rebootTitle} text={texts.rebootText} run={() => power(lease.id, 'reboot')} />
        <Confirm action={t.machine.stop} title={texts.stopTitle} text={texts.powerHint} run={() => power(lease.id, 'stop')} />
      {/if}
    {/snippet}
  </Card>
  {#if !lease.granted}
    <Card title={texts.migration} icon={ArrowRightLeft} hint={lease.confidential ? texts.immovable : deployment ? texts.managed : texts.migrationHint}>
      {#snippet actions()}
        {#if deployment}
          <a class="button" href="#/deployment/{encodeURIComponent(deployment)}">{t.conditions.open.deployment}</a>
        {:else if !lease.confidential}
          <button onclick={() => (migrating = true)}>{t.machine.migration.go}</button>
        {/if}
      {/snippet}
    </Card>
    <Card title={texts.reject} icon={Ban} hint={texts.rejectHint}>
      {#snippet actions()}<button class="danger" onclick={() => end('reject')}>{t.machine.reject}</button>{/snippet}
    </Card>
  {/if}
{/if}
{#if !lease.granted}
  <Card title={texts.close} icon={Trash} hint={lease.role === 'provider' ? texts.giveUpHint : texts.closeHint}>
    {#snippet actions()}<button class="danger" onclick={() => end('close')}>{t.machine.close}</button>{/snippet}
  </Card>
{/if}

{#if migrating}<Migrate {lease} close={() => (migrating = false)} />{/if}
