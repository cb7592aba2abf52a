<script lang="ts">
  // An account's leases, the open ones first, with what it can do about each.
  import type { Hex } from 'viem';

  import { short } from '../../lib/format';
  import { t } from '../../lib/texts';
  import { type Action, actionsOn } from '../lib/actions';
  import { getChain } from '../lib/context';
  import type { Found } from '../lib/history';
  import type { Signer } from '../lib/signer';
  import { s } from '../texts';
  import EndLease from './EndLease.svelte';
  import Id from './Id.svelte';
  import LeaseState from './LeaseState.svelte';
  import Rows from './Rows.svelte';
  import Tokens from './Tokens.svelte';
  import TopUp from './TopUp.svelte';

  let { signer, found, free, sent }: { signer: Signer; found: Found; free?: bigint; sent: (transaction: Promise<Hex>) => Promise<void> } = $props();
  const { hold } = getChain().network;
  let asked = $state.raw<{ id: Hex; action: Action } | undefined>();

  const leases = $derived(found.leases.toSorted((a, b) => Number(a.state === 'ended') - Number(b.state === 'ended')));
  const chosen = $derived(leases.find(({ id }) => id === asked?.id));
  const close = () => (asked = undefined);
</script>

<!-- A modal dialog in a hidden page would block the visible one. -->
<svelte:window onhashchange={close} />

<Rows items={leases} key={({ id }) => id} none={s.leases.none}>
  {#snippet head()}
    <th>{s.leases.lease}</th>
    <th>{s.leases.state}</th>
    <th class="number wide">{t.market.head.price}</th>
    <th><span class="sr-only">{s.leases.actions}</span></th>
  {/snippet}
  {#snippet row(lease)}
    {const isBought = $derived(lease.buyer === signer.address)}
    <tr data-test="lease">
      <td>
        <Id text={lease.id} />
        <p class="soft"><small>{isBought ? s.leases.from : s.leases.soldTo} <Id text={isBought ? lease.provider : lease.buyer} /></small></p>
      </td>
      <td><LeaseState {lease} now={found.now} /></td>
      <td class="number wide"><Tokens base={lease.rate} hourly /></td>
      <td>
        <div class="row">
          {#each actionsOn(lease, signer.address, found.now, hold) as action (action)}
            <button class="small nowrap" aria-label="{s.leases.verbs[action]} {short(lease.id)}" onclick={() => (asked = { id: lease.id, action })}>
              {s.leases.verbs[action]}
            </button>
          {/each}
        </div>
      </td>
    </tr>
  {/snippet}
</Rows>

{#if asked && chosen}
  {const { id, action } = $derived(asked)}
  {#if action === 'topUp'}
    <TopUp lease={chosen} {free} run={(seconds) => sent(signer.topUp(id, seconds))} {close} />
  {:else}
    <EndLease lease={chosen} {action} now={found.now} run={() => sent(signer.end(id, action))} {close} />
  {/if}
{/if}

<style>
  .row {
    justify-content: end;
  }
</style>
