<script lang="ts">
  // What the node proposes to sell, and what that brings.
  import { size } from '../lib/format';
  import { t } from '../lib/texts';
  import type { Proposal } from '../lib/types';
  import Amount from '../parts/Amount.svelte';
  import Dollars from '../parts/Dollars.svelte';

  let { proposal }: { proposal: Proposal } = $props();
  const texts = t.provider.start;
</script>

<dl class="facts">
  <dt>{t.provider.capacity}</dt>
  <dd data-test="capacity">{size(proposal.capacity)}</dd>
  <dt>{t.pages.machines}</dt>
  <dd>{texts.machines(proposal.offer.units, size(proposal.offer.unit))}</dd>
  <dt>{texts.smallest}</dt>
  <dd><Amount base={BigInt(proposal.offer.price_per_second) * 3600n} per={t.perHour} /></dd>
  <dt>{texts.whenFull}</dt>
  <dd>
    <b data-test="monthly"><Amount base={proposal.monthly_earnings} /></b>
    <Dollars base={BigInt(proposal.monthly_earnings)} />
    <span class="soft">{texts.monthly}</span>
  </dd>
  <dt>{texts.bonds}</dt>
  <dd><Amount base={proposal.deposit} /> <span class="soft">{texts.bondsHint}</span></dd>
</dl>
