<script lang="ts">
  // Net earnings by day. Bars start at zero, so a day's loss is a bar of another colour.
  import { tokens } from '../lib/format';
  import { t } from '../lib/texts';
  import type { Earnings } from '../lib/types';
  import Card from '../ui/Card.svelte';
  import Chart from '../ui/Chart.svelte';

  /** `days` are those to plot. */
  let { earnings, days }: { earnings: Earnings; days: number[] } = $props();

  const net = $derived(new Map(earnings.days.map((one) => [one.day, tokens(BigInt(one.net))])));
  const of = (name: string, sign: number) => ({ name, points: days.map((day) => ({ x: day, y: Math.max(0, sign * (net.get(day) ?? 0)) })) });
  const series = $derived([of(t.provider.net, 1), ...(days.some((day) => (net.get(day) ?? 0) < 0) ? [of(t.provider.loss, -1)] : [])]);
</script>

<Card title={t.provider.daily}>
  <Chart label={t.provider.daily} kind="bars" x="day" unit={earnings.symbol} height={180} {series} />
</Card>
