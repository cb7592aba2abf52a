<script lang="ts">
  import { decimal, duration, hourly } from '../lib/format';
  import { held, isOpen, isStorageLease } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import { type BrowserWallet, approve } from '../lib/wallet';
  import Amount from '../parts/Amount.svelte';
  import Conditions from '../parts/Conditions.svelte';
  import LeaseCard from '../parts/LeaseCard.svelte';
  import MoveTokens from '../parts/MoveTokens.svelte';
  import Wallets from '../parts/Wallets.svelte';

  const wallet = $derived(node.wallet);
  const symbol = $derived(node.status?.symbol ?? '');
  const mine = $derived(node.leases.filter((lease) => lease.role === 'buyer'));
  const running = $derived(mine.filter(isOpen));
  const past = $derived(mine.filter((lease) => !isOpen(lease) && !isStorageLease(lease)));
  const machines = $derived(running.filter((lease) => !isStorageLease(lease)));
  // Bids on their way to a machine: the chain knows nothing of them yet.
  const coming = $derived(
    node.bids.filter(
      (bid) => ['seeking', 'accepted', 'settled'].includes(bid.phase) && !node.leases.some((lease) => lease.id === bid.id),
    ),
  );
  const perSecond = $derived(
    running.filter((lease) => lease.state === 'active').reduce((sum, lease) => sum + BigInt(lease.rate), 0n),
  );
  const locked = $derived(running.reduce((sum, lease) => sum + held(lease, node.now), 0n));
  const free = $derived(BigInt(wallet?.free ?? 0));
  const money = (base: bigint) => `${decimal(base, 2)} ${symbol}`;

  const approveKey = async (one: BrowserWallet) => {
    await approve(one);
    await node.readWallet();
  };

  let way = $state<'deposit' | 'withdraw' | undefined>();
  let showPast = $state(false);
</script>

<div class="stack">
  <h1>{t.overview.title}</h1>

  <Conditions />

  {#if wallet && (wallet.gas_wei === '0' || free === 0n || wallet.operator?.approved === false)}
    <section class="stack" aria-label={t.overview.attention}>
      {#if wallet.gas_wei === '0'}
        <div class="notice"><p>{t.overview.gas} <code>{wallet.operator?.key ?? wallet.address}</code></p></div>
      {/if}
      {#if wallet.operator?.approved === false}
        <div class="notice">
          <p>{t.overview.operator}</p>
          <Wallets text={t.overview.approve} run={approveKey} />
          <p>{t.overview.approveElsewhere} <code>sublet wallet operator approve {wallet.operator.key}</code></p>
        </div>
      {/if}
      {#if free === 0n}
        <div class="notice">
          <p>{t.overview.noFunds}</p>
          <button class="small" onclick={() => (way = 'deposit')}>{t.overview.deposit}</button>
        </div>
      {/if}
    </section>
  {/if}

  <div class="top">
    <section class="card stack">
      <div>
        <p class="big" data-test="free"><Amount base={wallet?.free} /></p>
        <p class="soft">{t.overview.free}</p>
      </div>
      <dl class="facts">
        <dt>{t.overview.locked}</dt>
        <dd data-test="locked"><Amount base={locked} /></dd>
        <dt>{t.overview.promised}</dt>
        <dd><Amount base={wallet?.reserved ?? undefined} /></dd>
        <dt>{t.overview.wallet}</dt>
        <dd><Amount base={wallet?.wallet} /></dd>
      </dl>
      <div class="row">
        <button onclick={() => (way = 'deposit')}>{t.overview.deposit}</button>
        <button onclick={() => (way = 'withdraw')}>{t.overview.withdraw}</button>
      </div>
    </section>
    <section class="card stack">
      <div>
        <p class="big">{hourly(perSecond)}&nbsp;{symbol}{t.perHour}</p>
        <p class="soft">{t.overview.spending}</p>
      </div>
      {#if perSecond > 0n}
        <p class="soft">{t.overview.forecast(money(perSecond * 86400n), money(perSecond * 2592000n))}</p>
        <p class="soft">{t.overview.lasts(duration(Number(free / perSecond)))}</p>
      {:else}
        <p class="soft">{t.overview.nothingRuns}</p>
      {/if}
      <a class="button primary rent" href="#/rent">{t.rent.title}</a>
    </section>
  </div>

  <section class="stack">
    <h2>{t.overview.machines}</h2>
    {#each coming as bid (bid.id)}
      <a class="card row apart coming" href="#/machine/{bid.id}">
        <b>{t.machine.steps[bid.phase as 'seeking' | 'accepted' | 'settled']}…</b>
        <span class="soft">{hourly(bid.rate ?? bid.max_rate)} {symbol}{t.perHour}</span>
      </a>
    {/each}
    {#each machines as lease (lease.id)}
      <LeaseCard {lease} />
    {/each}
    {#if !machines.length && !coming.length}
      <div class="card empty stack">
        <h3>{t.overview.noMachines}</h3>
        <p class="soft">{t.overview.noMachinesHint(node.status?.book.offers ?? 0)}</p>
        <a class="button" href="#/market">{t.pages.market}</a>
      </div>
    {/if}
    {#if past.length}
      <div>
        <button class="small" aria-expanded={showPast} onclick={() => (showPast = !showPast)}>
          {t.overview.past} ({past.length})
        </button>
      </div>
      {#if showPast}
        {#each past.slice(0, 100) as lease (lease.id)}<LeaseCard {lease} />{/each}
      {/if}
    {/if}
  </section>
</div>

{#if way}<MoveTokens {way} close={() => (way = undefined)} />{/if}

<style>
  .top {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(19rem, 100%), 1fr));
    gap: 1rem;
  }
  .rent {
    margin-top: auto;
    justify-self: start;
  }
  .empty {
    justify-items: center;
    padding: 2.5rem 1rem;
    text-align: center;
  }
  .coming {
    color: inherit;
    text-decoration: none;
  }
</style>
