<script lang="ts">
  // The machine images in the order book.
  import { values } from '../lib/market';
  import { t } from '../lib/texts';
  import Choices from './Choices.svelte';
  import { lowest } from './offers';
  import type { Order } from './order.svelte';

  let { order, hideLabel = false }: { order: Order; hideLabel?: boolean } = $props();
  const options = $derived.by(() => {
    const [all, prices] = [values(order.anyImage, 'image'), lowest(order.anyImage, 'image')];
    return (all.includes(order.image) ? all : [order.image, ...all]).map((value) => ({ value, text: value, rate: prices.get(value) }));
  });
</script>

<Choices label={t.launch.machine.image} {hideLabel} {options} bind:value={() => order.image, (image) => (order.chosenImage = image)} />
