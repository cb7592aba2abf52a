<script lang="ts">
  // Rents the kept disk of an ended lease again, as `sublet lease revive` does.
  import { money } from '../launch/funds';
  import { covers, forRent } from '../launch/offers';
  import { post } from '../lib/api';
  import { topRate } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { isReserved } from '../lib/reservations';
  import { t } from '../lib/texts';
  import type { Bid } from '../lib/types';
  import Ask from '../parts/Ask.svelte';
  import { showBid } from './actions';
  import Purchase from './Purchase.svelte';
  import Time from './Time.svelte';

  let { id, close }: { id: string; close: () => void } = $props();
  const bid = $derived(node.bids.find((one) => one.id === id));
  const lease = $derived(node.leases.find((one) => one.id === id));
  const before = $derived(BigInt(bid?.max_rate ?? lease?.rate ?? 0));
  // No reservation pays for a kept disk, so after one the provider's own offers set the price.
  const offers = $derived(forRent(node.offers ?? []).filter(({ provider, unit }) => provider === lease?.provider && (!bid || covers(unit, bid.unit))));
  const rate = $derived(isReserved(before) ? topRate(offers).top : before);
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
