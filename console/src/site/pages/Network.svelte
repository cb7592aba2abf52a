<script lang="ts">
  import { t } from '../../lib/texts';
  import Card from '../../ui/Card.svelte';
  import { getChain } from '../lib/context';
  import Contracts from '../parts/Contracts.svelte';
  import { s } from '../texts';

  const { network } = getChain();
</script>

{#snippet list(name: string, values: string[])}
  <dt>{name}</dt>
  <dd>{#each values as value, at (at)}<p><code>{value}</code></p>{:else}{t.none}{/each}</dd>
{/snippet}

{#snippet site(name: string, href: string | undefined)}
  {#if href}
    <dt>{name}</dt>
    <dd><a {href} target="_blank" rel="noreferrer">{href}</a></dd>
  {/if}
{/snippet}

<Card title={s.network.title} hint={s.network.hint}>
  <Contracts>
    {@render list(s.network.endpoints, network.rpcUrls)}
    {@render list(s.network.feeds, network.offerFeeds)}
    {#if network.console}{@render list(s.network.console, [network.console])}{/if}
    {@render site(s.network.faucet, network.faucet)}
    {@render site(s.network.explorer, network.explorer)}
  </Contracts>
</Card>
