<script lang="ts">
  // A bill's sums and its lines, the newest first.
  import Download from '@lucide/svelte/icons/download';

  import { download } from '../lib/api';
  import { decimal, short, time } from '../lib/format';
  import { t } from '../lib/texts';
  import type { Bill } from '../lib/types';
  import Card from '../ui/Card.svelte';
  import Act from './Act.svelte';
  import Amount from './Amount.svelte';

  /** `path` is the bill's route. */
  let { bill, path }: { bill: Bill; path: string } = $props();
  const FIRST = 15;
  /** The file has the rest. */
  const MAX_LINES = 1_000;

  let all = $state(false);
  const { lines, total, month } = $derived(bill);
  const shown = $derived(lines.toReversed().slice(0, all ? MAX_LINES : FIRST));
</script>

<Card title={t.bills.lines} hint={t.bills.linesHint}>
  {#snippet actions()}
    <Act kind="small" run={() => download(`${path}/csv`, `sublet-${month}.csv`)}><Download />{t.bills.csv}</Act>
    <Act kind="small" run={() => download(`${path}/focus`, `sublet-${month}-focus.csv`)}>
      <Download /><span title={t.bills.focusHint}>{t.bills.focus}</span>
    </Act>
  {/snippet}
  <dl>
    <div><dt>{t.bills.balance}</dt><dd data-test="balance"><b><Amount base={total.balance} /></b></dd></div>
    {#each Object.entries(total.charges) as [charge, amount] (charge)}
      <div><dt>{t.bills.charges[charge] ?? charge}</dt><dd><Amount base={amount} /></dd></div>
    {/each}
    {#if total.fees !== '0'}<div><dt>{t.bills.fees}</dt><dd><Amount base={total.fees} /></dd></div>{/if}
    {#if total.forfeited !== '0'}<div><dt>{t.bills.forfeited}</dt><dd><Amount base={total.forfeited} /></dd></div>{/if}
    {#if total.gas_wei !== '0'}<div><dt>{t.bills.gas}</dt><dd>{decimal(BigInt(total.gas_wei))} ETH</dd></div>{/if}
  </dl>
  <table hidden={!lines.length}>
    <thead>
      <tr>
        <th class="wide">{t.bills.line.time}</th>
        <th>{t.bills.line.what}</th>
        <th>{t.bills.line.machine}</th>
        <th class="wide">{t.bills.line.tx}</th>
        <th class="number">{t.bills.line.amount}</th>
      </tr>
    </thead>
    <tbody>
      {#each shown as line, at (at)}
        <tr data-test="line">
          <td class="wide soft">{time(line.at)}</td>
          <td>{t.bills.charges[line.charge] ?? line.charge}</td>
          <td><a href="#/machine/{line.lease}">{line.name ?? short(line.lease)}</a></td>
          <td class="wide soft"><code title={line.tx}>{short(line.tx)}</code></td>
          <td class="number"><Amount base={line.amount} /></td>
        </tr>
      {/each}
    </tbody>
  </table>
  {#if !all && lines.length > FIRST}
    <div><button class="small" onclick={() => (all = true)}>{t.bills.all(Math.min(lines.length, MAX_LINES))}</button></div>
  {/if}
</Card>

<style>
  dl {
    display: flex;
    flex-wrap: wrap;
    gap: var(--space-2) var(--space-6);
    padding: var(--space-3) var(--space-4);
    border-radius: var(--radius-sm);
    background: var(--sunk);
  }
  dt {
    color: var(--soft);
    font-size: var(--text-xs);
  }
  a {
    text-decoration: none;
  }
</style>
