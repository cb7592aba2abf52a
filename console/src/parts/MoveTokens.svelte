<script lang="ts">
  // Between wallet and Market: by the node's own key, or by a wallet of the browser. The key of an operator moves nothing.
  import { money } from '../launch/funds';
  import { get, post } from '../lib/api';
  import { decimal, parseAmount, short } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { BridgeInfo, RelayFee as Fee } from '../lib/types';
  import { deposit, withdraw } from '../lib/wallet';
  import Notice from '../ui/Notice.svelte';
  import Act from './Act.svelte';
  import Ask from './Ask.svelte';
  import BridgeTransfer from './BridgeTransfer.svelte';
  import RelayFee from './RelayFee.svelte';
  import Wallets from './Wallets.svelte';

  let { way, close }: { way: 'deposit' | 'withdraw'; close: () => void } = $props();
  let text = $state('');
  let relayed = $state.raw<Fee | undefined>();
  let chains = $state.raw<string[]>([]);
  let chain = $state('');
  let isUnderWay = $state(false);
  const amount = $derived(parseAmount(text));
  const free = $derived(BigInt(node.wallet?.free ?? 0) - BigInt(node.wallet?.reserved ?? 0));
  const most = $derived(way === 'deposit' ? BigInt(node.wallet?.wallet ?? 0) : free);
  const said = $derived(`${decimal(most)} ${node.status?.symbol}`);
  const own = $derived(!node.wallet?.operator);

  $effect(() => {
    // Without an answer, only the market's own chain is offered.
    if (own) void get<BridgeInfo>('/v1/bridge').then((bridge) => (chains = bridge.chains), () => undefined);
  });

  const done = async (moving: Promise<unknown>) => {
    await moving;
    await node.readWallet();
    if (!relayed) close();
  };
  async function send() {
    const sent = await post<{ relayed?: Fee } | { relayed?: Fee }[]>(`/v1/wallet/${way}`, { amount: String(amount) });
    relayed = [sent].flat().find((one) => one.relayed)?.relayed;
  }
  const byNode = () => done(send());
</script>

<Ask title={t.money[way]} {close}>
  {#if relayed}
    <Notice kind="good" alert text={t.money.wasRelayed(short(relayed.relayer), money(relayed.fee))} />
    <button class="primary" onclick={close}>{t.money.done}</button>
  {:else if isUnderWay}
    <Notice kind="good" alert text={t.money.bridge.started} />
    <button class="primary" onclick={close}>{t.money.done}</button>
  {:else}
    {#if chains.length}
      <label>
        {t.money.bridge.chain[way]}
        <select bind:value={chain}>
          <option value="">{t.money.bridge.own}</option>
          {#each chains as name (name)}<option value={name}>{name}</option>{/each}
        </select>
      </label>
    {/if}
    {#if !chain || way === 'withdraw'}
      <p class="soft">{way === 'deposit' ? t.money.depositHint(said) : t.money.withdrawHint(said)}</p>
    {/if}
    <label>
      {t.money.amount} ({node.status?.symbol})
      <input bind:value={text} inputmode="decimal" autocomplete="off" />
      {#if text && !amount}<small role="alert">{t.money.wrong}</small>{/if}
    </label>
    {#if chain}
      <BridgeTransfer {way} {chain} {amount} started={() => (isUnderWay = true)} />
    {:else if own}
      <RelayFee {way} />
      <Act kind="primary" disabled={!amount} run={byNode}>{way === 'deposit' ? t.overview.deposit : t.overview.withdraw}</Act>
    {/if}
    {#if way === 'deposit' && !chain}
      <Wallets need={!own} disabled={!amount} text={t.money.from} run={(wallet) => done(deposit(wallet, amount!))} />
    {:else if !own}
      <Wallets need disabled={!amount} text={t.money.to} run={(wallet) => done(withdraw(wallet, amount!))} />
    {/if}
  {/if}
</Ask>
