<script lang="ts">
  import Store from '@lucide/svelte/icons/store';

  import { size } from '../../lib/format';
  import { t } from '../../lib/texts';
  import Badge from '../../ui/Badge.svelte';
  import Card from '../../ui/Card.svelte';
  import Empty from '../../ui/Empty.svelte';
  import Notice from '../../ui/Notice.svelte';
  import { type Flaw, type Listing, seriesOf } from '../lib/book';
  import { getChain, linkTo } from '../lib/context';
  import type { Live } from '../lib/live.svelte';
  import type { Offer } from '../lib/wire';
  import Id from '../parts/Id.svelte';
  import Rows from '../parts/Rows.svelte';
  import Tokens from '../parts/Tokens.svelte';
  import { s } from '../texts';

  let { listing }: { listing: Live<Listing> } = $props();

  /** The traits that are shown without a click. */
  const MAIN_TRAIT = /^(region|image|gpu|uptime|interruptible|confidential)=/;

  const { network } = getChain();
  let filter = $state('');

  const all = $derived(listing.value?.offers ?? []);
  const words = $derived(filter.toLowerCase().split(/\s+/));
  const shown = $derived(all.filter(({ provider, traits }) => words.every((word) => [provider, ...traits].join(' ').toLowerCase().includes(word))));
  const dropped = $derived(Object.entries(listing.value?.dropped ?? {}).map(([flaw, count]) => `${count} ${s.offers.flaws[flaw as Flaw]}`));

  const sizeOf = ({ unit: { vcpus, memoryMib, diskGib, gpus, diskIops, netMbps } }: Offer) =>
    vcpus ? size({ vcpus, memory_mib: memoryMib, disk_gib: diskGib, gpus, disk_iops: diskIops, net_mbps: netMbps }) : s.offers.storage(diskGib);
  const hasRateCard = ({ traits }: Offer) => ['rates=', 'up-to='].every((key) => traits.some((trait) => trait.startsWith(key)));
</script>

{#if !network.offerFeeds.length}
  <Empty icon={Store} title={s.offers.noFeed} hint={s.offers.noFeedHint}><a class="button" href={linkTo('rent')}>{s.rent.install}</a></Empty>
{:else}
  {#if listing.problem}<Notice kind="bad" text={s.market.stale(listing.problem)} />{/if}
  {#each listing.value?.problems ?? [] as problem, at (at)}<Notice text={s.offers.feedFailed(problem)} />{/each}
  {#if listing.value?.omitted}<Notice kind="info" text={s.offers.omitted(listing.value.omitted)} />{/if}
  <Card title={s.offers.title} hint={s.offers.hint}>
    {#if all.length}
      <label>{s.offers.filter}<input type="search" bind:value={filter} placeholder={s.offers.example} /></label>
      <Rows items={shown} key={seriesOf} none={s.offers.noMatch}>
        {#snippet head()}
          <th>{t.market.head.size}</th>
          <th class="wide">{t.market.head.provider}</th>
          <th class="number">{t.market.head.price}</th>
        {/snippet}
        {#snippet row(offer)}
          <tr data-test="offer">
            <td>
              <p>
                <b>{sizeOf(offer)}</b>
                {#if hasRateCard(offer)}{s.offers.larger}{/if}
                <small class="soft nowrap">{t.market.available(offer.units)}</small>
                <span class="narrow"><Id text={offer.provider} /></span>
              </p>
              <ul>
                {#each offer.traits.filter((trait) => MAIN_TRAIT.test(trait)) as trait (trait)}<li><Badge text={trait} /></li>{/each}
              </ul>
              <details>
                <summary class="soft"><small>{s.offers.traits}</small></summary>
                <pre>{offer.traits.join('\n')}</pre>
              </details>
            </td>
            <td class="wide"><Id text={offer.provider} /></td>
            <td class="number">
              <p><Tokens base={offer.pricePerSecond} hourly /></p>
              {#if offer.unit.vcpus}<a class="button small" href={linkTo(`rent/${seriesOf(offer)}`)}>{t.market.rent}</a>{/if}
            </td>
          </tr>
        {/snippet}
      </Rows>
    {:else}
      <p class="soft">{listing.value || listing.problem ? s.offers.none : t.loading}</p>
    {/if}
    {#if dropped.length}<p class="soft" data-test="dropped"><small>{s.offers.dropped} {dropped.join(', ')}.</small></p>{/if}
  </Card>
{/if}

<style>
  ul {
    display: flex;
    flex-wrap: wrap;
    gap: var(--space-1);
  }
  li {
    display: grid;
    min-width: 0;
  }
  td > p {
    margin-bottom: var(--space-1);
  }
  @media (min-width: 861px) {
    .narrow {
      display: none;
    }
  }
</style>
