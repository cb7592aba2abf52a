<script lang="ts">
  // For a node that is no provider: what its host could sell. Images and a restart need the command line.
  import HandCoins from '@lucide/svelte/icons/hand-coins';

  import { Polled } from '../lib/polled.svelte';
  import { t } from '../lib/texts';
  import type { Proposal } from '../lib/types';
  import Command from '../parts/Command.svelte';
  import Card from '../ui/Card.svelte';
  import Empty from '../ui/Empty.svelte';
  import Message from '../ui/Message.svelte';
  import Proposed from './Proposed.svelte';

  const EVERY_MS = 60_000;
  const proposal = new Polled<Proposal>('/v1/provider/proposal', EVERY_MS);
</script>

<Empty icon={HandCoins} title={t.provider.not} hint={t.provider.notHint}><Command text="sublet provide" /></Empty>

{#if proposal.value}
  <Card title={t.provider.start.could} hint={t.provider.basis(proposal.value.market)}><Proposed proposal={proposal.value} /></Card>
{:else if proposal.problem}
  <Card title={t.provider.start.could}><p class="soft"><Message text={proposal.problem} /></p></Card>
{/if}
