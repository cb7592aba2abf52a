<script lang="ts">
  // What goes into the Market before a payment, or why it cannot.
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import { type BrowserWallet, deposit } from '../lib/wallet';
  import RelayFee from '../parts/RelayFee.svelte';
  import Wallets from '../parts/Wallets.svelte';
  import Notice from '../ui/Notice.svelte';
  import { money } from './funds';

  let { amount }: { amount: bigint } = $props();
  const lacking = $derived(amount - BigInt(node.wallet?.wallet ?? 0));

  async function add(wallet: BrowserWallet) {
    await deposit(wallet, amount);
    await node.readWallet();
  }
</script>

{#if node.voucher}
  {#if amount}<Notice text={t.launch.funds.voucherShort(money(amount))} />{/if}
{:else if lacking > 0n}
  <Notice text={t.launch.funds.short(money(lacking))} />
{:else if amount && node.wallet?.operator}
  <p class="soft"><small>{t.launch.funds.byOwner(money(amount))}</small></p>
  <Wallets need text={t.money.from} run={add} />
{:else if amount}
  <p class="soft" data-test="deposit"><small>{t.launch.funds.deposit(money(amount))}</small></p>
  <RelayFee way="deposit" />
{/if}
