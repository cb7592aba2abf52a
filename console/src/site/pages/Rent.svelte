<script lang="ts">
  // The way to a node. Commands contain only numbers, addresses and a verified peer id: never a trait or a URL,
  // whose author could make a shell run anything.
  import { route } from '../../lib/route.svelte';
  import Command from '../../parts/Command.svelte';
  import Card from '../../ui/Card.svelte';
  import Notice from '../../ui/Notice.svelte';
  import { seriesOf } from '../lib/book';
  import { getChain } from '../lib/context';
  import type { Offer } from '../lib/wire';
  import { s } from '../texts';

  let { offers }: { offers: Offer[] } = $props();
  const { network } = getChain();
  const file = `data:application/json,${encodeURIComponent(`${network.text}\n`)}`;

  const chosen = $derived(offers.find((offer) => seriesOf(offer) === `${route.id}/${route.detail}`));
  const flags = ({ provider, unit: { vcpus, memoryMib, diskGib, gpus } }: Offer) =>
    ` --provider ${provider} --vcpus ${vcpus} --memory ${memoryMib}MiB --disk ${diskGib}GiB${gpus ? ` --gpus ${gpus}` : ''}`;
</script>

{#snippet step(text: string, command: string)}
  <li class="stack tight">
    <p>{text}</p>
    <!-- A page that is served over plain HTTP has no clipboard. -->
    {#if isSecureContext}<Command text={command} />{:else}<pre>{command}</pre>{/if}
  </li>
{/snippet}

<Notice kind="info" text={s.rent.why} />
<div class="grid">
  <Card title={s.rent.install}>
    <ol class="stack">
      {@render step(s.rent.steps.install, 'sudo apt install ./sublet_*_amd64.deb')}
      <li class="row apart">{s.rent.steps.save}<a class="button" href={file} download="network.json">{s.rent.steps.download}</a></li>
      {@render step(s.rent.steps.join, `sublet up --network network.json --publisher ${network.publisher}`)}
      {@render step(s.rent.steps.rent, `sublet rent${chosen ? flags(chosen) : ''}`)}
    </ol>
  </Card>
  <Card title={s.rent.connect}>
    <ol class="stack">
      {@render step(s.rent.console, 'sublet console')}
      {@render step(s.rent.invite, 'sublet context invite laptop --scope wallet')}
      {@render step(s.rent.context, 'sublet context add home CODE')}
    </ol>
  </Card>
</div>
