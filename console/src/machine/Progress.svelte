<script lang="ts">
  // A machine that is on its way, or a bid that has ended without one.
  import { get, remove } from '../lib/api';
  import { providers } from '../lib/providers.svelte';
  import { t } from '../lib/texts';
  import type { Bid, Lease } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import Steps from '../parts/Steps.svelte';
  import { withoutCommand } from './actions';

  let { bid, lease }: { bid: Bid | undefined; lease: Lease | undefined } = $props();
  let explanation = $state.raw<Bid['explanation']>();

  // Only a bid's own route explains it.
  $effect(() => {
    if (bid?.phase === 'seeking' || bid?.phase === 'expired') {
      void get<Bid>(`/v1/bids/${bid.id}`).then((found) => (explanation = found.explanation), () => undefined);
    }
  });
</script>

<section class="card stack" aria-live="polite">
  {#if bid?.phase === 'expired' || bid?.phase === 'cancelled'}
    <p>{t.machine.over[bid.phase]}</p>
    {#if explanation}<p class="soft">{withoutCommand(explanation.text)}</p>{/if}
    <div><a class="button primary" href="#/launch/machine">{t.machine.again}</a></div>
  {:else}
    <Steps {bid} {lease} />
    {#each bid?.declines ?? [] as no (no.provider + no.code)}
      <p class="soft">{t.machine.declined(providers.label(no.provider), no.detail)}</p>
    {/each}
    {#if explanation?.fit === 0}<p class="soft">{explanation.text}</p>{/if}
    {#if bid?.trouble ?? lease?.trouble}<p class="soft">{bid?.trouble ?? lease?.trouble}</p>{/if}
    {#if bid?.phase === 'seeking'}
      <div class="row"><Act run={() => remove(`/v1/bids/${bid.id}`)}>{t.machine.cancelBid}</Act></div>
    {/if}
  {/if}
</section>
