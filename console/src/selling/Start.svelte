<script lang="ts">
  // Starts to sell the whole host by a rate card, in the steps of `sublet provide`.
  import HandCoins from '@lucide/svelte/icons/hand-coins';

  import { ownRates } from '../lib/cards';
  import { trait } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Finding } from '../lib/types';
  import Conditions from '../parts/Conditions.svelte';
  import Health from '../parts/Health.svelte';
  import PageHeader from '../ui/PageHeader.svelte';
  import Propose from './Propose.svelte';
  import Trial from './Trial.svelte';

  const texts = t.provider.start;
  /** The conditions that keep every offer from selling. */
  const OBSTACLES = ['selling_blocked', 'draining'];
  let found = $state<Finding[] | undefined>();
  /** The offer itself tells how far the steps are, so a reload loses nothing and posts no second one. */
  const card = $derived(node.offers?.find((offer) => offer.mine && ownRates(offer) && !trait(offer, 'sublet').length));
</script>

<PageHeader title={texts.title} hint={card ? undefined : texts.hint} icon={HandCoins} back={{ href: '#/provider', text: t.pages.provider }} />

<Conditions only={({ kind }) => OBSTACLES.includes(kind)} />

{#if card}
  <Trial offer={card} />
{:else if node.offers}
  <Health title={texts.check} bind:found />
  <Propose {found} />
{/if}
