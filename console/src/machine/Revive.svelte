<script lang="ts">
  // Rents the kept disk of an ended lease again, as `sublet lease revive` does.
  import { money } from '../launch/funds';
  import { post } from '../lib/api';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Bid } from '../lib/types';
  import Ask from '../parts/Ask.svelte';
  import { showBid } from './actions';
  import Purchase from './Purchase.svelte';
  import Time from './Time.svelte';

  let { id, close }: { id: string; close: () => void } = $props();
  const rate = $derived(BigInt(node.bids.find((bid) => bid.id === id)?.max_rate ?? node.leases.find((lease) => lease.id === id)?.rate ?? 0));
  let seconds = $state(3600);

  const revive = (duration: number) => async () => {
    showBid(await post<Bid>(`/v1/leases/${id}/revive`, { duration, max_rate: String(rate) }));
    close();
  };
</script>

<Ask title={t.machine.revive} {close}>
  <p>{t.machine.reviveText(money(rate * 3600n))}</p>
  <Time bind:seconds />
  <Purchase label={t.launch.summary.total} cost={rate * BigInt(seconds)} action={t.machine.pay} run={revive(seconds)} />
</Ask>
