<script lang="ts">
  // A new offer on its way into the order book, which leads through a trial boot of each image.
  import { largestOf, sellsLarger } from '../lib/cards';
  import { size } from '../lib/format';
  import { trait } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Offer } from '../lib/types';
  import { watching } from '../lib/watching';
  import Conditions from '../parts/Conditions.svelte';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';

  let { offer }: { offer: Offer } = $props();
  const texts = t.provider.start;
  /** No event tells that a trial has begun or failed. */
  const EVERY_MS = 2_000;

  const isForSale = $derived(!!offer.digest);
  $effect(() => (isForSale ? undefined : watching(EVERY_MS, () => void node.readOffers().catch(() => undefined))));
</script>

<Card title={texts.trial} aria-live="polite" data-test="trial">
  {#if isForSale}
    <Notice kind="good" text={texts.sells} />
  {:else}
    <p>{offer.refused === 'trial_boot' ? texts.booting : offer.refused ? t.provider.refused(offer.refused) : t.provider.allLeased}</p>
  {/if}
  <Conditions only={({ kind, subject }) => subject === offer.series && kind !== 'trial_boot'} />
  <dl class="facts">
    <dt>{t.pages.machines}</dt>
    <dd>{t.provider.card.sizes(size(offer.unit), sellsLarger(offer) && size(largestOf(offer)))}</dd>
    <dt>{texts.images}</dt>
    <dd>{trait(offer, 'image').join(', ') || t.none}</dd>
    {#if offer.speed}
      <dt>{t.speed.name}</dt>
      <dd>{t.speed.figures(offer.speed.claimed)}</dd>
    {/if}
  </dl>
  <div class="row"><a class="button" href="#/provider">{t.provider.offers}</a></div>
</Card>
