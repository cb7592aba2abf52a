<script lang="ts">
  // A month's costs by day, and by project or another key.
  import { type Cost, type Group, grouped, labelsOf } from '../lib/bill';
  import { daysOf } from '../lib/days';
  import { duration, short, tokens } from '../lib/format';
  import { sum } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Bill } from '../lib/types';
  import Card from '../ui/Card.svelte';
  import Chart from '../ui/Chart.svelte';
  import Amount from './Amount.svelte';
  import ProviderName from './ProviderName.svelte';

  let { bill, costs }: { bill: Bill; costs: Cost[] } = $props();

  /** Groups with a colour of their own. The last colour is for all others. */
  const COLOURED = 5;
  const MAX_ROWS = 100;

  let chosen = $state('project');
  const keys = $derived([
    ...Object.entries(t.bills.keys),
    ...labelsOf([...costs.map(({ subject }) => subject), ...bill.lines]).map((key) => [`label:${key}`, t.bills.label(key)] as const),
  ]);
  const [by, byName] = $derived(keys.find(([key]) => key === chosen) ?? ['project', t.bills.keys.project]);
  const groups = $derived(grouped(costs, bill.lines, by));
  const total = $derived(tokens(sum(groups.map(({ spent }) => spent))));
  const named = (key: string) => (key.startsWith('0x') ? short(key) : key || t.bills.without);
  const share = ({ spent }: Group) => (total > 0 ? Math.max(0, Math.min(100, (100 * tokens(spent)) / total)) : 0);

  const series = $derived.by(() => {
    const days = daysOf(bill.from, bill.until);
    const of = (name: string, within: Group[]) => ({
      name,
      points: days.map((day) => ({ x: day, y: tokens(sum(within.map(({ byDay }) => byDay.get(day) ?? 0n))) })),
    });
    const spending = groups.filter(({ byDay }) => byDay.size);
    const others = spending.slice(COLOURED);
    return [...spending.slice(0, COLOURED).map((group) => of(named(group.key), [group])), ...(others.length ? [of(t.bills.others, others)] : [])];
  });
</script>

{#if series.length}
  <Card title={t.bills.byDay}>
    <Chart label={t.bills.byDay} kind="bars" x="day" unit={node.status?.symbol ?? ''} {series} />
  </Card>
{/if}

<Card title={t.bills.spendingBy(byName)} hint={by === 'project' ? t.bills.projectHint : undefined}>
  {#snippet actions()}
    <label class="by">
      {t.bills.by}
      <select bind:value={() => by, (value) => (chosen = value)}>
        {#each keys as [key, name] (key)}<option value={key}>{name}</option>{/each}
      </select>
    </label>
  {/snippet}
  <table data-test="groups">
    <thead>
      <tr>
        <th class="key">{byName}</th>
        <th class="wide">{t.bills.head.share}</th>
        <th class="number wide">{t.bills.head.time}</th>
        <th class="number wide">{t.bills.head.balance}</th>
        <th class="number">{t.bills.head.spent}</th>
      </tr>
    </thead>
    <tbody>
      {#each groups.slice(0, MAX_ROWS) as group, at (group.key)}
        <tr>
          <td title={group.key}>{#if by === 'provider'}<ProviderName address={group.key} />{:else}{named(group.key)}{/if}</td>
          <td class="wide share">
            <span style:width="{share(group) * 0.7}%" style:background="var(--series-{Math.min(at, COLOURED) + 1})"></span>
            <small class="soft">{share(group).toFixed(0)} %</small>
          </td>
          <td class="number wide">{duration(group.seconds)}</td>
          <td class="number wide soft"><Amount base={group.balance} /></td>
          <td class="number"><b><Amount base={group.spent} /></b></td>
        </tr>
      {/each}
    </tbody>
  </table>
</Card>

<style>
  .by {
    display: flex;
    align-items: center;
    gap: var(--space-2);
    white-space: nowrap;
  }
  select {
    max-width: 12rem;
  }
  .key::first-letter {
    text-transform: uppercase;
  }
  .share {
    width: 28%;
    white-space: nowrap;
  }
  .share span {
    display: inline-block;
    min-width: 2px;
    height: 8px;
    margin-right: var(--space-1);
    border-radius: 2px;
  }
</style>
