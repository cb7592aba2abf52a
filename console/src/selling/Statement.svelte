<script lang="ts">
  // A month's net earnings, and the other lines that make up the change in the balances, as `sublet provider earnings` has them.
  import { money } from '../launch/funds';
  import { month as monthOf, monthName } from '../lib/bill';
  import { DAY, dayOf, daysOf } from '../lib/days';
  import { decimal, rounded } from '../lib/format';
  import { sum } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { Polled } from '../lib/polled.svelte';
  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import type { Earnings, EarningsLine } from '../lib/types';
  import Amount from '../parts/Amount.svelte';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';
  import Stat from '../ui/Stat.svelte';
  import Stats from '../ui/Stats.svelte';
  import NetByDay from './NetByDay.svelte';

  /** A statement reads the chain's logs. */
  const EVERY_MS = 30_000;
  const MONTHS = 24;
  const ALL = 'all';
  /** The plot of all time has so many last days. */
  const MAX_DAYS = 90;
  const texts = t.provider.statement;

  const months = $derived(Array.from({ length: MONTHS }, (_, before) => monthOf(node.now, before)));
  const period = $derived(route.detail || monthOf(node.now));
  const polled = new Polled<Earnings>(() => `/v1/provider/earnings?${period === ALL ? 'from=0' : `month=${encodeURIComponent(period)}`}`, EVERY_MS);
  const earnings = $derived(polled.value);

  const totalOf = (lines: EarningsLine[], column: 'market' | 'wallet') => sum(lines.map((line) => BigInt(line[column])));
  const nameOf = ({ item }: EarningsLine) => texts.items[item] ?? item;
  const daysIn = ({ from, until, days }: Earnings) => daysOf(Math.max(from || (days[0]?.day ?? until), dayOf(until) - MAX_DAYS * DAY), until);
</script>

{#snippet row(name: string, market: bigint | string, wallet: bigint | string, kind: 'line' | 'sum' | 'balance')}
  <tr class={kind} data-test={kind}>
    <th scope="row">{name}</th>
    {#each [market, wallet] as amount, at (at)}
      <td class="number"><Amount base={kind === 'line' && !BigInt(amount) ? undefined : amount} /></td>
    {/each}
  </tr>
{/snippet}

<div class="row apart">
  <p class="soft">{texts.hint}</p>
  <select aria-label={t.provider.period} value={period} onchange={(event) => route.go(`provider/earnings/${event.currentTarget.value}`)}>
    {#each period === ALL || months.includes(period) ? months : [period, ...months] as one (one)}<option value={one}>{monthName(one)}</option>{/each}
    <option value={ALL}>{texts.allTime}</option>
  </select>
</div>

{#if polled.problem}<Notice kind="bad" text={polled.problem} />{/if}
{#if earnings}
  {const { lines, gas, power, profit, opening, closing } = $derived(earnings)}
  {const income = $derived(lines.filter((line) => line.in_net))}
  <Stats>
    <Stat label={t.provider.net} hint={texts.netHint} test="net"><Amount base={earnings.net} /></Stat>
    <Stat label={t.provider.unclaimed} hint={texts.unclaimedHint}><Amount base={earnings.unclaimed} /></Stat>
    <Stat label={t.bills.gas} hint={texts.transactions(gas.transactions, gas.failed, gas.cost ? money(gas.cost) : '')} test="gas">
      <span class="amount" title="{decimal(BigInt(gas.wei), 18)} ETH">{decimal(BigInt(gas.wei))} <span class="unit">ETH</span></span>
    </Stat>
    <Stat
      label={texts.profit}
      hint={power ? texts.power(rounded(power.watt_hours / 1000), power.cost ? money(power.cost) : '') : texts.noPower}
      test="profit"
    >
      <Amount base={profit ?? undefined} />
    </Stat>
  </Stats>

  <Card title={texts.title} hint={texts.linesHint}>
    <table data-test="statement">
      <thead>
        <tr><td></td><th class="number">{texts.market}</th><th class="number">{texts.wallet}</th></tr>
      </thead>
      <tbody>
        {#each income as line (line.item)}{@render row(nameOf(line), line.market, line.wallet, 'line')}{/each}
        {@render row(t.provider.net, totalOf(income, 'market'), totalOf(income, 'wallet'), 'sum')}
        {#each lines.filter((line) => !line.in_net) as line (line.item)}{@render row(nameOf(line), line.market, line.wallet, 'line')}{/each}
        {@render row(texts.change, earnings.market, earnings.wallet, 'sum')}
        {#if opening && closing}
          {@render row(texts.opening, opening.market, opening.wallet, 'balance')}
          {@render row(texts.closing, closing.market, closing.wallet, 'balance')}
        {/if}
      </tbody>
    </table>
    {#each earnings.notes as note, at (at)}<Notice kind="info" text={note} />{/each}
  </Card>

  {#if earnings.days.length}<NetByDay {earnings} days={daysIn(earnings)} />{/if}
{:else if !polled.problem}
  <p class="soft">{t.loading}</p>
{/if}

<style>
  select {
    width: auto;
  }
  tbody th {
    color: inherit;
    font: inherit;
  }
  .sum {
    font-weight: 620;
  }
  .sum > * {
    border-bottom-color: var(--line-strong);
  }
  .balance {
    color: var(--soft);
  }
</style>
