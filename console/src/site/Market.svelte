<script lang="ts">
  // The pages of one verified market, and the data that they share.
  import { untrack } from 'svelte';

  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import PageHeader from '../ui/PageHeader.svelte';
  import Tabs from '../ui/Tabs.svelte';
  import { Book } from './lib/book';
  import type { Chain } from './lib/chain';
  import { linkTo, setChain } from './lib/context';
  import { History } from './lib/history';
  import { Live } from './lib/live.svelte';
  import Account from './pages/Account.svelte';
  import Network from './pages/Network.svelte';
  import Offers from './pages/Offers.svelte';
  import Prices from './pages/Prices.svelte';
  import Providers from './pages/Providers.svelte';
  import Rent from './pages/Rent.svelte';
  import Search from './parts/Search.svelte';
  import { s } from './texts';

  /** `link` is where the network file came from, unless the user has chosen it. */
  let { chain: given, link, leave }: { chain: Chain; link?: string; leave: () => void } = $props();

  const EVERY_MS = 10_000;
  /** How far the market's history is read at first, and for each press of the button. */
  const STEP = { leases: 2_000, ranges: 100 };

  const chain = setChain(untrack(() => given));
  const book = new Book(chain);
  const history = new History(chain, [{}]);
  let steps = 1;
  const listing = new Live(() => book.read(), EVERY_MS);
  const recent = new Live(() => history.read({ leases: STEP.leases * steps, ranges: STEP.ranges * steps }), EVERY_MS);

  type Page = keyof typeof s.market.tabs;
  const page = $derived(Object.hasOwn(s.market.tabs, route.page) ? (route.page as Page) : 'offers');
  const tabs = $derived(Object.entries(s.market.tabs).map(([id, text]) => ({ id, text, href: linkTo(id) })));

  function readOlder() {
    steps = Math.max(steps, Math.floor((recent.value?.leases.length ?? 0) / STEP.leases)) + 1;
    return recent.refresh();
  }
</script>

<svelte:head><title>{s.market.tabs[page]} · {chain.network.name} · {t.name}</title></svelte:head>

<div class="page">
  <PageHeader title={chain.network.name}>
    {#snippet hint()}{s.market.signedBy} <code data-test="publisher">{chain.network.publisher}</code>{/snippet}
    <button onclick={leave}>{s.market.leave}</button>
  </PageHeader>
  <Tabs label={t.nav.label} {tabs} current={page} />
  {#if page === 'offers'}
    <Offers {listing} />
  {:else if page === 'providers'}
    <Search live={recent} {readOlder} />
    {#if recent.value}<Providers leases={recent.value.leases} offers={listing.value?.offers ?? []} />{/if}
  {:else if page === 'prices'}
    <Search live={recent} {readOlder} />
    {#if recent.value}<Prices found={recent.value} />{/if}
  {:else if page === 'rent'}
    <Rent offers={listing.value?.offers ?? []} />
  {:else if page === 'network'}
    <Network />
  {/if}
  <!-- It stays mounted, so that a wallet's connection and a search for old leases last while other pages are shown. -->
  <div hidden={page !== 'account'}><Account {link} /></div>
</div>
