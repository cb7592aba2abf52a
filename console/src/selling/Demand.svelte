<script lang="ts">
  // Recent bids and what became of them, as `sublet provider demand` has them.
  import Inbox from '@lucide/svelte/icons/inbox';

  import { money } from '../launch/funds';
  import { size, time } from '../lib/format';
  import { Polled } from '../lib/polled.svelte';
  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import type { BidOutcomes, Demand, Selling } from '../lib/types';
  import Amount from '../parts/Amount.svelte';
  import Card from '../ui/Card.svelte';
  import Empty from '../ui/Empty.svelte';
  import Notice from '../ui/Notice.svelte';
  import Stat from '../ui/Stat.svelte';
  import Stats from '../ui/Stats.svelte';

  const EVERY_MS = 10_000;
  const texts = t.provider.demand;

  const last = $derived(Object.hasOwn(texts.periods, route.detail) ? route.detail : '');
  const polled = new Polled<Demand>(() => `/v1/provider/demand${last && `?last=${last}`}`, EVERY_MS);
  const selling = new Polled<Selling>('/v1/provider', EVERY_MS);
  const demand = $derived(polled.value);
  const answers = $derived(Object.entries(selling.value?.asks ?? {}).sort(([, a], [, b]) => b - a));
  const total = ({ won, lost_on_price, unfit, passed_over, open }: BidOutcomes) => won + lost_on_price + unfit + passed_over + open;
</script>

{#snippet price(rate: string | null | undefined)}
  <Amount base={rate == null ? undefined : BigInt(rate) * 3600n} per={t.perHour} />
{/snippet}

{#snippet asks()}
  {#if answers.length}
    <details class="card">
      <summary>{t.provider.asks}</summary>
      <dl class="facts">
        {#each answers as [answer, times] (answer)}
          <dt>{t.provider.answers[answer] ?? answer}</dt>
          <dd class="number">{times}</dd>
        {/each}
      </dl>
    </details>
  {/if}
{/snippet}

<div class="row apart">
  <p class="soft">{demand?.since ? texts.since(total(demand.outcomes), time(demand.since, 'short')) : ''}</p>
  <select aria-label={t.provider.period} value={last} onchange={(event) => route.go(`provider/demand/${event.currentTarget.value}`)}>
    <option value="">{texts.remembered}</option>
    {#each Object.entries(texts.periods) as [seconds, name] (seconds)}<option value={seconds}>{name}</option>{/each}
  </select>
</div>

{#if polled.problem}<Notice kind="bad" text={polled.problem} />{/if}
{#if demand?.since}
  {const { outcomes, sizes, unfit, advice } = $derived(demand)}
  <Stats>
    <Stat label={texts.won} hint={outcomes.open ? texts.open(outcomes.open) : undefined} test="won">{outcomes.won}</Stat>
    <Stat label={texts.lost} hint={texts.lostHint} test="lost">{outcomes.lost_on_price}</Stat>
    <Stat label={texts.unfit} hint={texts.unfitHint} test="unfit">{outcomes.unfit}</Stat>
    <Stat label={texts.passed} hint={texts.passedHint}>{outcomes.passed_over}</Stat>
  </Stats>

  <Card title={texts.sizes} hint={texts.sizesHint}>
    <table>
      <thead>
        <tr>
          <th>{t.market.size}</th>
          <th class="number wide">{texts.head.bids}</th>
          <th class="number">{texts.won}</th>
          <th class="number">{texts.head.lost}</th>
          <th class="number">{texts.unfit}</th>
          <th class="number wide">{texts.head.limit}</th>
          <th class="number wide">{texts.head.paid}</th>
          <th class="number wide">{texts.head.own}</th>
        </tr>
      </thead>
      <tbody>
        {#each sizes as one, at (at)}
          <tr data-test="demanded">
            <td>{size(one.size)}</td>
            <td class="number wide">{total(one.outcomes)}</td>
            <td class="number">{one.outcomes.won}</td>
            <td class="number">{one.outcomes.lost_on_price}</td>
            <td class="number">{one.outcomes.unfit}</td>
            <td class="number wide">{@render price(one.limit)}</td>
            <td class="number wide">{@render price(one.paid)}</td>
            <td class="number wide">{@render price(one.own)}</td>
          </tr>
        {/each}
      </tbody>
    </table>
  </Card>

  {#if unfit.length}
    <Card title={texts.why} hint={texts.whyHint}>
      <dl class="facts">
        {#each unfit as { text, bids }, at (at)}
          <dt>{text}</dt>
          <dd class="number">{bids}</dd>
        {/each}
      </dl>
    </Card>
  {/if}

  {@render asks()}

  <Card title={texts.best} data-test="advice">
    {#if advice}
      <Notice kind="info" text={texts.advice(advice.text, advice.bids, money(advice.rent))}>
        <a class="button small" href="#/provider">{t.provider.offers}</a>
      </Notice>
    {:else}
      <p class="soft">{texts.noAdvice}</p>
    {/if}
  </Card>
{:else if demand}
  <Empty icon={Inbox} title={texts.none} hint={texts.noneHint} />
  {@render asks()}
{:else if !polled.problem}
  <p class="soft">{t.loading}</p>
{/if}

<style>
  select {
    width: auto;
  }
  dl {
    grid-template-columns: minmax(0, 1fr) auto;
  }
  dt {
    overflow-wrap: anywhere;
  }
  details dl {
    margin-top: var(--space-3);
  }
</style>
