<script lang="ts">
  // Who has signed the network file, and which contracts it names, in full. Its children are further facts.
  import type { Snippet } from 'svelte';

  import { getChain } from '../lib/context';
  import { s } from '../texts';

  let { children }: { children?: Snippet } = $props();
  const { network } = getChain();
</script>

<dl class="facts">
  <dt>{s.network.publisher}</dt>
  <dd><code>{network.publisher}</code></dd>
  <dt>{s.network.market}</dt>
  <dd><code>{network.market}</code></dd>
  <dt>{s.network.token}</dt>
  <dd><code>{network.token}</code> <bdi>{network.symbol}</bdi></dd>
  <dt>{s.network.chain}</dt>
  <dd>{network.chainId}</dd>
  {@render children?.()}
</dl>
