<script lang="ts">
  import { forSale } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { providers } from '../lib/providers.svelte';
  import { t } from '../lib/texts';
  import { watching } from '../lib/watching';
  import PageHeader from '../ui/PageHeader.svelte';
  import Tabs from '../ui/Tabs.svelte';

  let { current }: { current: 'offers' | 'providers' } = $props();
  const EVERY_MS = 10_000;

  const offers = $derived(forSale(node.offers));
  const tabs = $derived([
    { id: 'offers', text: t.market.offers, href: '#/market', count: offers.length },
    { id: 'providers', text: t.pages.providers, href: '#/providers', count: new Set(offers.map(({ provider }) => provider)).size },
  ]);

  $effect(() => watching(EVERY_MS, () => providers.refresh()));
</script>

<div class="stack tight">
  <PageHeader title={t.pages.market} hint={current === 'offers' ? t.market.hint : t.providers.hint} />
  <Tabs label={t.pages.market} {tabs} {current} />
</div>
