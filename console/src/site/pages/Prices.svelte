<script lang="ts">
  import Receipt from '@lucide/svelte/icons/receipt';

  import { time } from '../../lib/format';
  import { t } from '../../lib/texts';
  import Card from '../../ui/Card.svelte';
  import Empty from '../../ui/Empty.svelte';
  import Stat from '../../ui/Stat.svelte';
  import Stats from '../../ui/Stats.svelte';
  import type { Found } from '../lib/history';
  import Id from '../parts/Id.svelte';
  import LeaseState from '../parts/LeaseState.svelte';
  import Rows from '../parts/Rows.svelte';
  import Tokens from '../parts/Tokens.svelte';
  import { s } from '../texts';

  let { found }: { found: Found } = $props();

  /** The leases that the headline figures are about. */
  const RECENT = 100;

  const rates = $derived(found.leases.slice(0, RECENT).map(({ rate }) => rate).sort((a, b) => Number(a - b)));
</script>

{#if rates.length}
  <Stats>
    <Stat label={t.market.median} hint={s.prices.among(rates.length)} test="median"><Tokens base={rates[(rates.length - 1) >> 1]} hourly /></Stat>
    <Stat label={s.prices.lowest}><Tokens base={rates[0]} hourly /></Stat>
    <Stat label={s.prices.highest}><Tokens base={rates.at(-1)} hourly /></Stat>
  </Stats>
  <Card title={s.prices.title} hint={s.prices.hint}>
    <Rows items={found.leases} key={({ id }) => id}>
      {#snippet head()}
        <th>{s.prices.started}</th>
        <th>{t.pages.provider}</th>
        <th class="wide">{s.leases.state}</th>
        <th class="number">{t.market.head.price}</th>
      {/snippet}
      {#snippet row(lease)}
        <tr data-test="trade">
          <td>{lease.startedAt ? time(lease.startedAt, 'short') : t.none}</td>
          <td><Id text={lease.provider} /></td>
          <td class="wide"><LeaseState {lease} now={found.now} /></td>
          <td class="number"><Tokens base={lease.rate} hourly /></td>
        </tr>
      {/snippet}
    </Rows>
  </Card>
{:else}
  <Empty icon={Receipt} title={s.prices.none} />
{/if}
