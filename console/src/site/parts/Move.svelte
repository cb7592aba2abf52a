<script lang="ts">
  // Asks how much to move between the wallet and the Market.
  import { decimal, parseAmount } from '../../lib/format';
  import { t } from '../../lib/texts';
  import Act from '../../parts/Act.svelte';
  import Ask from '../../parts/Ask.svelte';
  import { getChain } from '../lib/context';
  import { s } from '../texts';

  interface Props {
    way: 'deposit' | 'withdraw';
    /** Base units. */
    most: bigint;
    run: (base: bigint) => Promise<void>;
    close: () => void;
  }
  let { way, most, run, close }: Props = $props();
  const { symbol, unit, market } = getChain().network;
  let text = $state('');
  /** The balance falls before the dialog closes, which is no mistake of the user's. */
  let isSending = $state(false);

  const exact = (base: bigint) => decimal(base, 18).replaceAll(',', '');
  const amount = $derived(parseAmount(text));
  const problem = $derived.by(() => {
    if (!amount) return t.money.wrong;
    if (amount > most) return s.account.tooMuch(`${exact(most)} ${symbol}`);
    return amount % unit ? s.account.tooFine(`${exact(unit)} ${symbol}`) : '';
  });

  async function send() {
    isSending = true;
    await run(amount!).finally(() => (isSending = false));
    close();
  }
</script>

<Ask title={t.money[way]} {close}>
  <p class="soft">{(way === 'deposit' ? t.money.depositHint : t.money.withdrawHint)(`${decimal(most)} ${symbol}`)}</p>
  <div class="amount">
    <label>
      {t.money.amount} ({symbol})
      <input bind:value={text} inputmode="decimal" autocomplete="off" disabled={isSending} />
    </label>
    <button disabled={isSending} onclick={() => (text = exact(most - (most % unit)))}>{s.account.all}</button>
  </div>
  {#if text && problem && !isSending}<p class="danger" role="alert">{problem}</p>{/if}
  {#if way === 'deposit'}<p class="soft approval"><small>{s.account.approval(market)}</small></p>{/if}
  <Act kind="primary" disabled={!!problem} run={send}>{s.account[way]}</Act>
</Ask>

<style>
  .amount {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    align-items: end;
    gap: var(--space-2);
  }
  .approval {
    overflow-wrap: anywhere;
  }
</style>
