<script lang="ts">
  // Tells a wallet without gas that a peer will send its transaction for a fee. The node quotes that only for deposits.
  import { money } from '../launch/funds';
  import { get } from '../lib/api';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { RelayFee } from '../lib/types';

  let { way }: { way: 'deposit' | 'withdraw' } = $props();
  const isRelayed = $derived(node.wallet?.gas_wei === '0' && !node.wallet.operator);
  let fee = $state('');

  $effect(() => {
    // Without a quote, the deposit itself says why nobody relays it.
    if (isRelayed && way === 'deposit') void get<RelayFee>('/v1/wallet/relay-fee').then((quote) => (fee = quote.fee), () => undefined);
  });
</script>

{#if isRelayed}<p class="soft"><small>{t.money.relayed[way]}{fee && ` ${t.money.feeNow(money(fee))}`}</small></p>{/if}
