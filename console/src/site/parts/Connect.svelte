<script lang="ts">
  // A button for each wallet of this browser.
  import { untrack } from 'svelte';

  import { type BrowserWallet, discover } from '../../lib/wallet';
  import Act from '../../parts/Act.svelte';
  import Card from '../../ui/Card.svelte';
  import { getChain } from '../lib/context';
  import { Signer } from '../lib/signer';
  import { quoted } from '../lib/text';
  import { s } from '../texts';

  let { connected }: { connected: (signer: Signer) => void } = $props();
  const { network } = getChain();
  let wallets = $state.raw<BrowserWallet[]>([]);

  function add(wallet: BrowserWallet) {
    if (!wallets.some((one) => one.info.uuid === wallet.info.uuid)) wallets = [...wallets, wallet];
  }
  $effect(() => untrack(() => discover(add)));
</script>

<Card title={s.trust.connectTitle} hint={s.trust.connectHint}>
  <div class="row">
    {#each wallets as { info, provider } (info.uuid)}
      <Act kind="primary" run={async () => connected(await Signer.connect(provider, network))}>{s.trust.connect(quoted(info.name))}</Act>
    {:else}
      <p>{s.trust.noWallet}</p>
    {/each}
  </div>
</Card>
