<script lang="ts">
  // Opens a market. Nothing is stored in the browser: on a path gateway, every other site could change it.
  import { untrack } from 'svelte';

  import { route } from '../lib/route.svelte';
  import { Chain } from './lib/chain';
  import { type Network, fetchNetwork } from './lib/network';
  import { messageOf } from './lib/text';
  import Market from './Market.svelte';
  import Choose from './pages/Choose.svelte';

  const link = $derived(route.query.get('network') ?? undefined);
  const publisher = $derived(route.query.get('publisher') ?? undefined);
  let opened = $state.raw<{ chain: Chain; link?: string } | undefined>();
  let problem = $state('');
  let isOpening = $state(false);
  /** Only the latest attempt may show its result. */
  let attempt = 0;

  function reset() {
    attempt++;
    opened = undefined;
    problem = '';
    isOpening = false;
  }

  async function open(network: Promise<Network>, from?: string) {
    reset();
    const mine = attempt;
    isOpening = true;
    try {
      const chain = await Chain.open(await network);
      if (mine === attempt) opened = { chain, link: from };
    } catch (error) {
      if (mine === attempt) problem = messageOf(error);
    }
    if (mine === attempt) isOpening = false;
  }

  function follow() {
    if (link) void open(fetchNetwork(link, location.href, publisher), link);
  }

  function leave() {
    route.replace('');
    reset();
  }

  function choose(network: Promise<Network>) {
    // The address must not name one file while the page shows another.
    if (link) route.replace(publisher ? `${route.page}?${new URLSearchParams({ publisher })}` : route.page);
    void open(network);
  }

  $effect(() => {
    void [link, publisher];
    untrack(follow);
  });
</script>

<main>
  {#if opened}
    {#key opened}<Market chain={opened.chain} link={opened.link} {leave} />{/key}
  {:else}
    <Choose {problem} {isOpening} {publisher} {choose} retry={link ? follow : undefined} />
  {/if}
</main>

<style>
  main {
    max-width: 72rem;
    margin: 0 auto;
    padding: 1.75rem var(--space-6) 4rem;
  }
  @media (max-width: 860px) {
    main {
      padding: var(--space-5) var(--space-4) var(--space-6);
    }
  }
</style>
