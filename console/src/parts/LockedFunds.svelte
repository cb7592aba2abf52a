<script lang="ts">
  // Money that is neither available nor spent.
  import Lock from '@lucide/svelte/icons/lock';

  import { bought } from '../lib/bill';
  import { held, isOpen, sum } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import Card from '../ui/Card.svelte';
  import Amount from './Amount.svelte';

  const open = $derived(node.leases.filter(isOpen));
  const amounts = $derived<[keyof typeof t.bills.locks, bigint][]>([
    ['prepaid', sum(bought(open).map((lease) => held(lease, node.now)))],
    ['bids', BigInt(node.wallet?.reserved ?? 0)],
    ['bonds', sum(open.filter(({ role }) => role === 'provider').map(({ bond }) => BigInt(bond)))],
    ['validators', BigInt(node.wallet?.for_validators ?? 0)],
  ]);
</script>

<Card title={t.bills.locked} hint={t.bills.lockedHint} icon={Lock}>
  <p class="big"><Amount base={sum(amounts.map(([, amount]) => amount))} /></p>
  <dl class="facts">
    {#each amounts.filter(([key, amount]) => amount || key === 'prepaid') as [key, amount] (key)}
      <dt>{t.bills.locks[key]}</dt>
      <dd class="number" data-test={key}><Amount base={amount} /></dd>
    {/each}
  </dl>
</Card>

<style>
  dl {
    grid-template-columns: minmax(0, 1fr) auto;
  }
</style>
