<script lang="ts">
  // Ending a lease: first what it moves, then the button.
  import { money } from '../launch/funds';
  import { get, post } from '../lib/api';
  import { node } from '../lib/node.svelte';
  import { isReserved } from '../lib/reservations';
  import { t } from '../lib/texts';
  import type { EndCost } from '../lib/types';
  import Notice from '../ui/Notice.svelte';
  import Act from './Act.svelte';
  import Ask from './Ask.svelte';

  let { id, way, close }: { id: string; way: 'close' | 'reject'; close: () => void } = $props();
  const lease = $derived(node.leases.find((one) => one.id === id));
  const text = (cost: EndCost) => {
    if (way === 'reject') return t.machine.rejectText(money(cost.burned), money(cost.penalty), money(cost.to_buyer));
    if (lease?.role === 'provider') return t.machine.giveUpText(money(cost.bond_lost), money(cost.unpaid));
    if (lease && isReserved(lease)) return t.reservations.closeText;
    if (lease?.started_at && cost.to_buyer === '0') return t.machine.closeLate;
    return cost.to_buyer === '0' ? t.machine.closeEarly : t.machine.closeText(money(cost.to_buyer));
  };

  async function end() {
    await post(`/v1/leases/${id}/${way}`);
    close();
  }
</script>

<Ask title={way === 'close' ? t.machine.closeTitle : t.machine.rejectTitle} {close}>
  {#await get<EndCost>(`/v1/leases/${id}/${way}`)}
    <p class="soft">{t.working}</p>
  {:then cost}
    <p>{text(cost)}</p>
    {#if lease?.labels?.deployment}<Notice text={t.machine.replaced(lease.labels.deployment)} />{/if}
    <Act kind="primary danger" run={end}>{t.machine[way]}</Act>
  {:catch error}
    <Notice kind="bad" text={error.message} />
  {/await}
</Ask>
