<script lang="ts">
  // Everybody who has sold a lease or has an offer, the best reputation first.
  import Building from '@lucide/svelte/icons/building-2';

  import { machineTime } from '../../lib/format';
  import { t } from '../../lib/texts';
  import Card from '../../ui/Card.svelte';
  import Empty from '../../ui/Empty.svelte';
  import Notice from '../../ui/Notice.svelte';
  import { getChain } from '../lib/context';
  import type { PastLease } from '../lib/history';
  import { Live } from '../lib/live.svelte';
  import { trackRecord, trackRecords } from '../lib/records';
  import type { Offer } from '../lib/wire';
  import Id from '../parts/Id.svelte';
  import Rows from '../parts/Rows.svelte';
  import Tokens from '../parts/Tokens.svelte';
  import { s } from '../texts';

  let { leases, offers }: { leases: PastLease[]; offers: Offer[] } = $props();

  const EVERY_MS = 10_000;
  /** Base units of burned fees in a point. */
  const POINT = 10n ** 9n;

  const chain = getChain();
  const records = $derived(trackRecords(leases, chain.network));
  const addresses = $derived([...new Set([...records.keys(), ...offers.map(({ provider }) => provider)])]);
  const accounts = new Live(() => chain.accounts(addresses), EVERY_MS);
  const rows = $derived(
    addresses
      .map((address) => ({ address, points: accounts.value?.get(address)?.points, ...(records.get(address) ?? trackRecord([], chain.network)) }))
      .sort((a, b) => Number((b.points ?? 0n) - (a.points ?? 0n)) || b.leases - a.leases),
  );
</script>

{#if accounts.problem}<Notice kind="bad" text={s.market.stale(accounts.problem)} />{/if}
{#if rows.length}
  <Card title={s.providers.title} hint={t.providers.recordHint}>
    <Rows items={rows} key={({ address }) => address}>
      {#snippet head()}
        <th>{t.pages.provider}</th>
        <th class="number wide">{s.providers.leases}</th>
        <th class="number wide">{t.providers.buyers}</th>
        <th class="number">{t.providers.paidTime}</th>
        <th class="number">{t.providers.failures}</th>
        <th class="number wide">{s.providers.fees}</th>
      {/snippet}
      {#snippet row({ address, points, leases, buyers, paidSeconds, neverStarted, rejected, givenUp })}
        <tr data-test="provider">
          <td><Id text={address} /></td>
          <td class="number wide">{leases}</td>
          <td class="number wide">{buyers}</td>
          <td class="number">{machineTime(paidSeconds)}</td>
          <td class="number failures">{s.providers.failed(neverStarted, rejected, givenUp) || 0}</td>
          <td class="number wide"><Tokens base={points === undefined ? undefined : points * POINT} /></td>
        </tr>
      {/snippet}
    </Rows>
  </Card>
{:else}
  <Empty icon={Building} title={t.providers.none} />
{/if}

<style>
  .failures {
    white-space: normal;
  }
</style>
