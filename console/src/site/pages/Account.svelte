<script lang="ts">
  // No wallet is contacted before the user has confirmed the market, and that is asked anew on each visit.
  import Card from '../../ui/Card.svelte';
  import Notice from '../../ui/Notice.svelte';
  import type { Signer } from '../lib/signer';
  import { quoted } from '../lib/text';
  import Connect from '../parts/Connect.svelte';
  import Contracts from '../parts/Contracts.svelte';
  import Funds from '../parts/Funds.svelte';
  import { s } from '../texts';

  /** Where the network file came from, unless the user has chosen it. */
  let { link }: { link?: string } = $props();
  const isPathGateway = /^\/ip[fn]s\//.test(location.pathname);
  let isTrusted = $state(false);
  let signer = $state.raw<Signer | undefined>();
</script>

{#if signer}
  <Funds {signer} disconnect={() => (signer = undefined)} />
{:else if isTrusted}
  <Connect connected={(one) => (signer = one)} />
{:else}
  <Card title={s.trust.title} data-test="trust">
    <Notice text={s.trust.warning} />
    {#if link}<p class="link">{s.trust.linked(quoted(link))}</p>{/if}
    <Contracts />
    {#if isPathGateway}<Notice kind="info" text={s.trust.shared} />{/if}
    <div><button class="primary" onclick={() => (isTrusted = true)}>{s.trust.confirm}</button></div>
  </Card>
{/if}

<style>
  .link {
    overflow-wrap: anywhere;
  }
</style>
