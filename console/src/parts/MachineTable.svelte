<script lang="ts">
  // Machines, one a row, after the bids that will become machines. In a narrow window each row becomes a card.
  import Server from '@lucide/svelte/icons/server';

  import { duration, hourly, short, size } from '../lib/format';
  import { cost, isOpen, needsAttention } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { isNominal, isReserved } from '../lib/reservations';
  import { t } from '../lib/texts';
  import type { Bid, Lease } from '../lib/types';
  import { watching } from '../lib/watching';
  import Amount from './Amount.svelte';
  import Conditions from './Conditions.svelte';
  import Pill from './Pill.svelte';
  import ProviderName from './ProviderName.svelte';
  import State from './State.svelte';
  import TimeLeft from './TimeLeft.svelte';
  import Url from './Url.svelte';

  interface Props {
    leases: Lease[];
    bids?: Bid[];
    /** Whether this node runs the machines for others. */
    sold?: boolean;
    /** Leaves warnings to a page that shows all of them itself. */
    quiet?: boolean;
  }
  let { leases, bids = [], sold = false, quiet = false }: Props = $props();

  /** No event reports a machine's addresses. */
  const EVERY_MS = 10_000;
  const PAGE = 50;
  const MAX_ADDRESSES = 2;

  let limit = $state(PAGE);
  const rate = (base: string, reserved = isNominal(base)) => (reserved ? t.reservations.reserved : `${hourly(base)} ${node.status?.symbol}${t.perHour}`);

  $effect(() => watching(EVERY_MS, () => void node.readDetails().catch(() => undefined)));
</script>

<div class="machines">
  <table>
    <thead>
      <tr>
        <th>{t.machines.head.name}</th>
        <th>{sold ? t.machines.head.buyer : t.machines.head.place}</th>
        {#if !sold}<th>{t.machines.head.addresses}</th>{/if}
        <th>{t.machines.head.time}</th>
        <th class="number">{sold ? t.provider.net : t.machines.head.cost}</th>
      </tr>
    </thead>
    {#each bids as bid (bid.id)}
      <tbody>
        <tr>
          <td class="bid" colspan="4">
            <div class="named">
              <span class="tile off"><Server /></span>
              <div>
                <a class="name" href="#/machine/{bid.id}">{short(bid.id)}</a>
                <Pill text={t.machines.phase[bid.phase as keyof typeof t.machines.phase]} />
                <small class="soft">{size(bid.unit)}</small>
              </div>
            </div>
          </td>
          <td class="number"><small class="soft">{rate(bid.rate ?? bid.max_rate)}</small></td>
        </tr>
      </tbody>
    {/each}
    {#each leases.slice(0, limit) as lease (lease.id)}
      {const addresses = $derived(isOpen(lease) ? (lease.addresses ?? []) : [])}
      {const privateAddress = $derived(isOpen(lease) && lease.private_address)}
      <tbody data-test="lease">
        <tr>
          <td class="what">
            <div class="named">
              <span class={['tile', { off: !isOpen(lease) }]}><Server /></span>
              <div>
                <a class="name" href="#/machine/{lease.id}">{lease.name ?? short(lease.id)}</a>
                <State {lease} />
                <small class="soft">
                  {#if lease.size}{size(lease.size)}{/if}
                  {#if lease.image}· <span class="image">{lease.image}</span>{/if}
                </small>
              </div>
            </div>
          </td>
          <td class="place">
            {#if sold}
              <code class="nowrap" title={lease.buyer}>{short(lease.buyer)}</code>
            {:else}
              <ProviderName address={lease.provider} name={lease.provider_name} />
              {#if lease.region}<small class="soft">{lease.region}</small>{/if}
            {/if}
          </td>
          {#if !sold}
            <td class={['addresses', { none: !addresses.length && !privateAddress }]}>
              {#each addresses.slice(0, MAX_ADDRESSES) as url, at (at)}<small class="url" title={url}><Url {url} /></small>{/each}
              {#if addresses.length > MAX_ADDRESSES}<small class="soft">{t.machines.moreAddresses(addresses.length - MAX_ADDRESSES)}</small>{/if}
              {#if privateAddress}<small><code>{privateAddress}</code> <span class="soft">{t.machines.private}</span></small>{/if}
              {#if !addresses.length && !privateAddress}<span class="soft">{t.none}</span>{/if}
            </td>
          {/if}
          <td>
            <TimeLeft {lease} />
            {#if lease.ended}<span class="soft nowrap">{t.machines.ran(duration(lease.metered_seconds))}</span>{/if}
          </td>
          <td class="number">
            {#if !isReserved(lease)}<b><Amount base={sold ? (lease.net_earnings ?? undefined) : cost(lease, node.now)} /></b>{/if}
            <small class="soft">{sold && !isReserved(lease) ? t.machines.buyerPays(rate(lease.rate)) : rate(lease.rate, isReserved(lease))}</small>
          </td>
        </tr>
        {#if !quiet && needsAttention(lease)}
          <tr><td class="problem" colspan={sold ? 4 : 5}><Conditions {lease} /></td></tr>
        {/if}
      </tbody>
    {/each}
  </table>
  {#if leases.length > limit}
    <button class="small" onclick={() => (limit += PAGE)}>{t.machines.more(Math.min(PAGE, leases.length - limit))}</button>
  {/if}
</div>

<style>
  .machines {
    container-type: inline-size;
  }
  th {
    padding-top: 0;
  }
  td {
    padding-block: var(--space-3);
    border: 0;
  }
  tbody + tbody {
    border-top: 1px solid var(--line);
  }
  tbody:last-child tr:last-child td {
    padding-bottom: 0;
  }
  small {
    display: block;
    font-size: var(--text-xs);
  }
  .image {
    display: inline-block;
  }
  .what {
    width: 34%;
  }
  .place small {
    white-space: nowrap;
  }
  .named {
    display: flex;
    align-items: center;
    gap: var(--space-3);
  }
  .name {
    display: inline-block;
    min-height: 24px;
    margin-right: var(--space-1);
  }
  .off {
    background: var(--sunk);
    color: var(--soft);
  }
  .url {
    max-width: clamp(7rem, 16cqw, 18rem);
    overflow: hidden;
    line-height: 24px;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  .problem {
    padding-top: 0;
  }
  button {
    margin-top: var(--space-4);
  }
  @container (max-width: 50rem) {
    thead,
    .none {
      display: none;
    }
    table,
    tbody {
      display: block;
    }
    tbody:not(:first-of-type) {
      margin-top: var(--space-4);
      padding-top: var(--space-4);
    }
    tr {
      display: grid;
      grid-template-columns: minmax(0, 1fr) auto;
      align-items: center;
      gap: var(--space-2) var(--space-6);
    }
    tr + tr {
      margin-top: var(--space-2);
    }
    td {
      padding: 0;
    }
    .what {
      width: auto;
    }
    .what,
    .place,
    .addresses,
    .problem {
      grid-column: 1 / -1;
    }
    .place small {
      display: inline;
      margin-left: var(--space-2);
    }
    .url {
      max-width: none;
    }
  }
</style>
