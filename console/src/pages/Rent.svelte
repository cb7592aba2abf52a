<script lang="ts">
  import { post } from '../lib/api';
  import { decimal, hourly, parseAmount, parseDuration, short } from '../lib/format';
  import { common, match, topRate, values } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import type { Bid, BidCheck } from '../lib/types';
  import { type BrowserWallet, deposit } from '../lib/wallet';
  import Offers from '../parts/Offers.svelte';
  import Wallets from '../parts/Wallets.svelte';

  /** Deposits are round: a token may have as few as two decimals. */
  const CENT = 10n ** 16n;

  const [cpus, mib, gib, ...picture] = route.id.split(',');
  /** The provider of the market's row that led here. */
  let provider = $state(route.detail);
  const offers = $derived((node.offers ?? []).filter((offer) => !provider || offer.provider === provider));
  const images = $derived(values(offers, 'image'));
  const regions = $derived(values(offers, 'region'));

  let vcpus = $state(Number(cpus) || 1);
  let memory_mib = $state(Number(mib) || 256);
  let disk_gib = $state(Number(gib) || 1);
  let chosen = $state(picture.join(','));
  let region = $state('');
  let picked = $state(3600);
  let typed = $state('');
  let name = $state('');
  let ports = $state('');
  let keys = $state('');
  let most = $state('');
  let stage = $state<keyof typeof t.rent.going | undefined>();
  let problem = $state('');

  /** Zero stands for a time that is typed. */
  const duration = $derived(picked || (parseDuration(typed) ?? 0));

  // What most providers have, until somebody chooses.
  const image = $derived(chosen || common(offers, 'image')[0] || 'tiny');

  const found = $derived(match(offers, { unit: { vcpus, memory_mib, disk_gib }, image, region, duration }));
  const usual = $derived(topRate(found.fit));
  const own = $derived((parseAmount(most) ?? 0n) / 3600n);
  const top = $derived(own || usual.top);
  const budget = $derived(top * BigInt(duration));
  const missing = $derived.by(() => {
    const wallet = node.wallet;
    if (!wallet || !budget) return 0n;
    const floor = BigInt(wallet.floor);
    const needed = (budget > floor ? budget : floor) + BigInt(wallet.reserved ?? 0) - BigInt(wallet.free);
    return needed > 0n ? ((needed + CENT - 1n) / CENT) * CENT : 0n;
  });
  const short_of = $derived(missing - BigInt(node.wallet?.wallet ?? 0));
  // The key of an operator moves no tokens.
  const fundsFirst = $derived(missing > 0n && node.wallet?.operator !== undefined);
  const add = async (wallet: BrowserWallet) => {
    await deposit(wallet, missing);
    await node.readWallet();
  };
  const money = (base: bigint) => `${decimal(base)} ${node.status?.symbol}`;

  async function rent(event: SubmitEvent) {
    event.preventDefault();
    problem = '';
    try {
      const own = node.status?.ssh_public_key;
      const wanted = {
        unit: { vcpus, memory_mib, disk_gib },
        units: 1,
        traits: [`image=${image}`, ...(region ? [`region=${region}`] : [])],
        max_rate: String(top),
        min_points: 0,
        duration,
        valid_for: 300,
        image,
        ssh_authorized_keys: [...(own ? [own] : []), ...keys.split('\n').map((key) => key.trim()).filter(Boolean)],
        ...(name ? { name } : {}),
        ...(provider ? { provider } : {}),
        ports: (ports.match(/\d+/g) ?? []).map(Number),
      };
      // First whether it would be taken: no money moves for a bid that is refused.
      stage = 'bid';
      const check = await post<BidCheck>('/v1/bids/check', wanted);
      if (check.missing !== '0') {
        stage = 'deposit';
        await post('/v1/wallet/deposit', { amount: check.missing });
        stage = 'bid';
      }
      const bid = await post<Bid>('/v1/bids', wanted);
      node.bids = [bid, ...node.bids.filter((other) => other.id !== bid.id)];
      route.go(`machine/${bid.id}`);
    } catch (error) {
      problem = (error as Error).message;
    } finally {
      stage = undefined;
    }
  }
</script>

<form class="page" onsubmit={rent}>
  <div class="stack">
    <h1>{t.rent.title}</h1>
    {#if provider}
      <p class="row" data-test="provider">
        {t.rent.onlyFrom(short(provider))}
        <button type="button" class="small" onclick={() => (provider = '')}>{t.rent.anyProvider}</button>
      </p>
    {/if}
    <fieldset class="card three">
      <legend class="hidden">{t.rent.size}</legend>
      <label>{t.rent.vcpus}<input type="number" min="1" required bind:value={vcpus} /></label>
      <label>{t.rent.memory}<input type="number" min="64" step="64" required bind:value={memory_mib} /></label>
      <label>{t.rent.disk}<input type="number" min="0" required bind:value={disk_gib} /></label>
      <label>
        {t.rent.image}
        <select bind:value={() => image, (value) => (chosen = value)}>
          {#each images.includes(image) ? images : [image, ...images] as one (one)}<option>{one}</option>{/each}
        </select>
      </label>
      <label>
        {t.rent.region}
        <select bind:value={region}>
          <option value="">{t.market.any}</option>
          {#each regions as one (one)}<option>{one}</option>{/each}
        </select>
      </label>
      <label>
        {t.rent.time}
        <select bind:value={picked}>
          {#each Object.entries(t.rent.times) as [seconds, text] (seconds)}<option value={Number(seconds)}>{text}</option>{/each}
          <option value={0}>{t.rent.otherTime}</option>
        </select>
      </label>
      {#if !picked}
        <label>{t.rent.howLong}<input bind:value={typed} required autocomplete="off" /><small>{t.rent.howLongHint}</small></label>
      {/if}
    </fieldset>
    <details class="card">
      <summary>{t.rent.more}</summary>
      <div class="stack more">
        <label>{t.rent.name}<input bind:value={name} pattern="[a-z0-9\-]*" maxlength="63" autocomplete="off" /><small>{t.rent.nameHint}</small></label>
        <label>{t.rent.ports}<input bind:value={ports} pattern="[0-9, ]*" autocomplete="off" /><small>{t.rent.portsHint}</small></label>
        <label>{t.rent.most} ({node.status?.symbol})<input inputmode="decimal" autocomplete="off" bind:value={most} /><small>{t.rent.mostHint}</small></label>
        <label>{t.rent.keys}<textarea rows="3" bind:value={keys} spellcheck="false"></textarea><small>{t.rent.keysHint}</small></label>
      </div>
    </details>
  </div>

  <aside class="card stack" aria-live="polite">
    <h2>{t.rent.estimate}</h2>
    {#if found.fit.length}
      <p class="big">{hourly(found.fit[0]!.price_per_second)}&nbsp;{node.status?.symbol}{t.perHour}</p>
      <p class="soft">{t.rent.upTo(money(budget))}{usual.isCeiling && !own ? ` ${t.rent.ceiling}` : ''}</p>
      {#if short_of > 0n}
        <div class="notice"><p>{t.rent.short(money(short_of))}</p></div>
      {:else if fundsFirst}
        <p class="soft">{t.rent.fundsFirst(money(missing))}</p>
        <Wallets need text={t.money.from} run={add} />
      {:else if missing > 0n}
        <p class="soft">{t.rent.deposit(money(missing))}</p>
      {/if}
    {:else}
      <p>{t.rent.none}</p>
      <ul class="soft">
        {#each found.failed as [rule, n] (rule)}<li>{t.rent.failed[rule](n)}</li>{/each}
      </ul>
    {/if}
    <button class="primary" disabled={!found.fit.length || short_of > 0n || fundsFirst || stage !== undefined}>
      {stage ? t.rent.going[stage] : t.rent.go}
    </button>
    {#if problem}<div class="notice bad" role="alert"><p>{problem}</p></div>{/if}
    {#if found.fit.length}
      <h2>{t.rent.best}</h2>
      <Offers offers={found.fit.slice(0, 3)} name={t.rent.best} />
    {/if}
  </aside>
</form>

<style>
  .page {
    display: grid;
    grid-template-columns: minmax(0, 1.6fr) minmax(17rem, 1fr);
    gap: 1.2rem;
    align-items: start;
  }
  .three {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(10rem, 1fr));
    gap: 1rem;
    margin: 0;
  }
  .hidden {
    position: absolute;
    left: -100vw;
  }
  .more {
    margin-top: 1rem;
  }
  summary {
    cursor: pointer;
    font-weight: 550;
  }
  aside {
    position: sticky;
    top: 1.8rem;
  }
  @media (max-width: 900px) {
    .page {
      grid-template-columns: minmax(0, 1fr);
    }
    aside {
      position: static;
    }
  }
</style>
