<script lang="ts">
  // How long something runs: for a time, or up to a spending limit.
  import Clock from '@lucide/svelte/icons/clock';

  import { duration } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import Card from '../ui/Card.svelte';
  import Choices from './Choices.svelte';
  import type { Order } from './order.svelte';

  let { order }: { order: Order } = $props();
  const texts = t.launch.period;
  const options = [...Object.entries(texts.times), ['other', texts.other], ['renew', texts.renew]].map(([value = '', text = '']) => ({ value, text }));
  const lasts = $derived(order.limit && order.top ? texts.lasts(duration(Number(order.limit / order.top))) : '');
</script>

<Card title={order.needs.prepay ? texts.budget : texts.title} icon={Clock} hint={order.needs.prepay ? texts.budgetHint : texts.hint}>
  {#if !order.needs.prepay}<Choices label={texts.title} hideLabel {options} bind:value={order.period} />{/if}
  {#if order.renews && order.reserved}
    <p class="soft">{t.reservations.launch.renews}</p>
  {:else if order.renews}
    <label>
      {texts.limit(node.status?.symbol ?? '')}
      <input inputmode="decimal" required autocomplete="off" bind:value={order.typedLimit} />
      <small>{order.needs.prepay ? '' : texts.limitHint} {lasts}</small>
    </label>
  {:else if order.period === 'other'}
    <label>{texts.howLong}<input required autocomplete="off" bind:value={order.typedTime} /><small>{texts.howLongHint}</small></label>
  {/if}
</Card>

<style>
  input {
    max-width: 12rem;
  }
</style>
