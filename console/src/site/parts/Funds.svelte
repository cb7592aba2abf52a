<script lang="ts">
  // A connected account: its balances and its leases.
  import { untrack } from 'svelte';
  import type { Hex } from 'viem';

  import Card from '../../ui/Card.svelte';
  import Notice from '../../ui/Notice.svelte';
  import Stat from '../../ui/Stat.svelte';
  import Stats from '../../ui/Stats.svelte';
  import { unused } from '../lib/actions';
  import { getChain } from '../lib/context';
  import { History, WHOLE } from '../lib/history';
  import { Live } from '../lib/live.svelte';
  import type { Signer } from '../lib/signer';
  import { messageOf } from '../lib/text';
  import { s } from '../texts';
  import AddLease from './AddLease.svelte';
  import Leases from './Leases.svelte';
  import Move from './Move.svelte';
  import Search from './Search.svelte';
  import Tokens from './Tokens.svelte';

  let { signer, disconnect }: { signer: Signer; disconnect: () => void } = $props();

  const EVERY_MS = 4_000;

  const chain = getChain();
  const address = untrack(() => signer.address);
  const history = new History(chain, [{ buyer: address }, { provider: address }]);
  const found = new Live(() => history.read(WHOLE), EVERY_MS);
  const balances = new Live(async () => ({ free: (await chain.accounts([address])).get(address)!.free, wallet: await chain.walletBalance(address) }), EVERY_MS);
  let way = $state<'deposit' | 'withdraw' | undefined>();
  let mined = $state<Hex | undefined>();
  let failure = $state('');

  const prepaid = $derived.by(() => {
    const { leases, now } = found.value ?? {};
    return leases?.filter(({ buyer }) => buyer === address).reduce((sum, lease) => sum + unused(lease, now!), 0n);
  });

  /** Waits for a transaction, and then shows its effects. */
  async function sent(transaction: Promise<Hex>) {
    mined = undefined;
    failure = '';
    const hash = await transaction.catch((error: unknown) => {
      // The dialog shows the error, unless the user has closed it meanwhile.
      if (!document.querySelector('dialog[open]')) failure = messageOf(error);
      throw error;
    });
    await Promise.all([balances.refresh(), found.refresh()]);
    mined = hash;
  }

  async function add(id: Hex) {
    const [lease] = await chain.leases([id]);
    if (lease?.buyer !== address && lease?.provider !== address) throw new Error(s.leases.notYours);
    history.include(id);
    await found.refresh();
  }
</script>

<!-- A modal dialog in a hidden page would block the visible one. -->
<svelte:window onhashchange={() => (way = undefined)} />

<div class="page">
  <Card title={s.account.title} hint={address}>
    {#snippet actions()}
      <button class="primary" disabled={!balances.value} onclick={() => (way = 'deposit')}>{s.account.deposit}</button>
      <button disabled={!balances.value} onclick={() => (way = 'withdraw')}>{s.account.withdraw}</button>
      <button class="quiet" onclick={disconnect}>{s.account.disconnect}</button>
    {/snippet}
  </Card>
  {#if failure}<Notice kind="bad" alert text={failure} />{/if}
  {#if mined}
    <Notice kind="good" alert text={s.account.mined}>
      {#if chain.network.explorer}
        <a class="button small" href="{chain.network.explorer.replace(/\/$/, '')}/tx/{mined}" target="_blank" rel="noreferrer">{s.account.explorer}</a>
      {/if}
    </Notice>
  {/if}
  {#if balances.problem && !found.problem}<Notice kind="bad" text={s.market.stale(balances.problem)} />{/if}
  <Stats>
    <Stat label={s.account.free} test="free"><Tokens base={balances.value?.free} /></Stat>
    <Stat label={s.account.prepaid} test="prepaid"><Tokens base={prepaid} /></Stat>
    <Stat label={s.account.wallet} test="wallet"><Tokens base={balances.value?.wallet} /></Stat>
  </Stats>
  <Card title={s.leases.title}>
    <Search live={found} />
    {#if found.value}<Leases {signer} found={found.value} free={balances.value?.free} {sent} />{/if}
    <AddLease {add} />
  </Card>
</div>

{#if way && balances.value}
  <Move {way} most={way === 'deposit' ? balances.value.wallet : balances.value.free} run={(base) => sent(signer[way!](base))} close={() => (way = undefined)} />
{/if}
