<script lang="ts">
  // A button that pays for more time of a running machine, after a dialog with the cost.
  import ClockPlus from '@lucide/svelte/icons/clock-plus';

  import { post } from '../lib/api';
  import { time } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { isReserved } from '../lib/reservations';
  import { t } from '../lib/texts';
  import Purchase from '../machine/Purchase.svelte';
  import Time from '../machine/Time.svelte';
  import Ask from './Ask.svelte';

  let { id, kind = '' }: { id: string; kind?: string } = $props();
  const lease = $derived(node.leases.find((one) => one.id === id));
  let asking = $state(false);
  let seconds = $state(0);

  const topUp = (seconds: number) => async () => {
    await post(`/v1/leases/${id}/top-up`, { seconds });
    asking = false;
  };
</script>

<button class={kind} onclick={() => ([asking, seconds] = [true, 3600])}><ClockPlus />{t.machine.topUp}</button>

{#if asking && lease}
  <Ask title={t.machine.topUp} close={() => (asking = false)}>
    <Time bind:seconds />
    <!-- The owner's money pays for a granted machine. -->
    <Purchase
      label={t.machine.topUpUntil(time(lease.funded_until + seconds))}
      cost={BigInt(lease.rate) * BigInt(seconds)}
      missing={lease.granted ? 0n : undefined}
      isReserved={isReserved(lease)}
      action={t.machine.pay}
      run={topUp(seconds)}
    />
  </Ask>
{/if}
