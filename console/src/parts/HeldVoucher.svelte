<script lang="ts">
  // The voucher that this node spends.
  import Ticket from '@lucide/svelte/icons/ticket';

  import { time } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { VoucherInfo } from '../lib/types';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';
  import Amount from './Amount.svelte';
  import ProviderName from './ProviderName.svelte';

  let { voucher }: { voucher: VoucherInfo } = $props();
  const texts = t.vouchers;
</script>

<Card title={texts.held} hint={texts.heldHint} icon={Ticket} data-test="held-voucher">
  {#if voucher.ended || node.now >= voucher.end}<Notice text={texts.isOver} />{/if}
  <dl class="facts">
    <dt>{texts.cap}</dt>
    <dd><Amount base={voucher.cap} /></dd>
    <dt>{texts.left}</dt>
    <dd><Amount base={voucher.free} /></dd>
    {#if voucher.daily_limit}
      <dt>{texts.dailyLimit}</dt>
      <dd><Amount base={voucher.daily_limit} /></dd>
      <dt>{texts.available}</dt>
      <dd><Amount base={voucher.available} /></dd>
    {/if}
    <dt>{texts.end}</dt>
    <dd>{time(voucher.end)}</dd>
    <dt>{texts.providers}</dt>
    <dd>{#each voucher.providers as address, at (at)}<p><ProviderName {address} /></p>{:else}{t.market.any}{/each}</dd>
  </dl>
</Card>
