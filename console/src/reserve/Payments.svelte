<script lang="ts">
  // A bill's lines for reservations, the newest first.
  import { short, time } from '../lib/format';
  import { sum } from '../lib/market';
  import { t } from '../lib/texts';
  import type { ReservationLine } from '../lib/types';
  import Amount from '../parts/Amount.svelte';
  import Card from '../ui/Card.svelte';

  let { lines }: { lines: ReservationLine[] } = $props();
  const texts = t.reservations.bill;
  const FIRST = 15;

  let all = $state(false);
</script>

<Card title={texts.title} hint={texts.hint} data-test="reservation-lines">
  <table>
    <thead>
      <tr>
        <th class="wide">{t.bills.line.time}</th>
        <th>{t.bills.line.what}</th>
        <th>{texts.reservation}</th>
        <th class="wide">{t.bills.line.tx}</th>
        <th class="number">{t.bills.line.amount}</th>
      </tr>
    </thead>
    <tbody>
      {#each lines.toReversed().slice(0, all ? undefined : FIRST) as line, at (at)}
        <tr>
          <td class="wide soft">{time(line.at)}</td>
          <td>{texts.charges[line.charge] ?? line.charge}</td>
          <td>{line.reservation.includes(':') ? line.reservation : t.reservations.series.name(Number(line.reservation))}</td>
          <td class="wide soft"><code title={line.tx}>{short(line.tx)}</code></td>
          <td class="number"><Amount base={line.amount} /></td>
        </tr>
      {/each}
    </tbody>
  </table>
  {#if !all && lines.length > FIRST}<div><button class="small" onclick={() => (all = true)}>{t.bills.all(lines.length)}</button></div>{/if}
  <p class="row apart"><span class="soft">{texts.total}</span> <b><Amount base={sum(lines.map(({ amount }) => BigInt(amount)))} /></b></p>
</Card>
