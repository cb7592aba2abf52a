<script lang="ts">
  // Offers as a table. Only the rows in sight are drawn, so that ten thousand scroll like ten.
  import { decimal, memory, short } from '../lib/format';
  import { trait } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Offer } from '../lib/types';

  /** `name` says what the table holds; `rent` gives each row a link that rents it. */
  let { offers, name, rent = false }: { offers: Offer[]; name: string; rent?: boolean } = $props();

  /** Pixels: the height of `.offer`. */
  const ROW = 52;
  /** Rows above and below those in sight. */
  const SPARE = 5;

  let top = $state(0);
  let height = $state(600);
  const symbol = $derived(node.status?.symbol ?? '');
  const first = $derived(Math.max(0, Math.min(Math.floor(top / ROW), offers.length) - SPARE));
  const visible = $derived(offers.slice(first, first + Math.ceil(height / ROW) + 2 * SPARE));
  const below = $derived(Math.max(0, offers.length - first - visible.length));

  const href = (offer: Offer) => {
    const { vcpus, memory_mib, disk_gib } = offer.unit;
    return `#/rent/${[vcpus, memory_mib, disk_gib, trait(offer, 'image')[0] ?? ''].map(encodeURIComponent).join(',')}/${offer.provider}`;
  };
</script>

<div class="list" class:rent role="table" aria-label={name} aria-rowcount={offers.length + 1}>
  <div class="offer head soft" role="row">
    <span role="columnheader">{t.market.head.price}</span>
    <span role="columnheader">{t.market.head.size}</span>
    <span role="columnheader" class="wide">{t.market.head.where}</span>
    <span role="columnheader" class="wide">{t.market.head.units}</span>
    <span role="columnheader" class="wide">{t.market.head.points}</span>
    <span role="columnheader" class="wide">{t.market.head.provider}</span>
    {#if rent}<span role="columnheader"><span class="hidden">{t.market.rent}</span></span>{/if}
  </div>
  <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
  <div
    class="scroll"
    role="rowgroup"
    tabindex="0"
    aria-label={name}
    bind:clientHeight={height}
    onscroll={(event) => (top = event.currentTarget.scrollTop)}
  >
    <div role="presentation" style:height="{first * ROW}px"></div>
    {#each visible as offer, at (offer.digest)}
      <div class="offer" role="row" aria-rowindex={first + at + 2} data-test="offer">
        <span role="cell"><b>{decimal(BigInt(offer.price_per_second) * 3600n, 3)}</b> <span class="soft">{symbol}{t.perHour}</span></span>
        <span role="cell">{offer.unit.vcpus} CPU · {memory(offer.unit.memory_mib)}<span class="disk">{` · ${offer.unit.disk_gib} GiB`}</span></span>
        <span role="cell" class="wide">{trait(offer, 'region')[0] ?? t.none}</span>
        <span role="cell" class="wide">{offer.units}</span>
        <span role="cell" class="wide">{offer.points}</span>
        <span role="cell" class="wide"><code>{short(offer.provider)}</code></span>
        {#if rent}
          <span role="cell" class="go">
            {#if offer.mine}<span class="soft">{t.market.mine}</span>{:else}<a class="button small" href={href(offer)}>{t.market.rent}</a>{/if}
          </span>
        {/if}
      </div>
    {/each}
    <div role="presentation" style:height="{below * ROW}px"></div>
  </div>
</div>

<style>
  .list {
    container-type: inline-size;
    overflow: hidden;
  }
  .scroll {
    max-height: min(66vh, 46rem);
    overflow-y: auto;
  }
  .offer {
    display: grid;
    grid-template-columns: 9rem minmax(12rem, 1.6fr) minmax(0, 1fr) 3.5rem 4.5rem 8.5rem;
    align-items: center;
    gap: 0.8rem;
    height: 52px;
    padding: 0 1.1rem;
    border-bottom: 1px solid var(--line);
  }
  .rent .offer {
    grid-template-columns: 9rem minmax(12rem, 1.6fr) minmax(0, 1fr) 3.5rem 4.5rem 8.5rem 5rem;
  }
  .offer > * {
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  .offer > .go {
    overflow: visible;
    text-align: right;
  }
  .head {
    height: 42px;
    font-size: 0.88rem;
  }
  .hidden {
    position: absolute;
    left: -100vw;
  }
  /* By the room that the table has, not the window. */
  @container (max-width: 50rem) {
    .wide,
    .disk {
      display: none;
    }
    .offer,
    .rent .offer {
      grid-template-columns: 7.5rem minmax(0, 1fr);
      padding: 0 0.8rem;
      font-size: 0.92rem;
    }
    .rent .offer {
      grid-template-columns: 7.5rem minmax(0, 1fr) 4.5rem;
    }
  }
</style>
