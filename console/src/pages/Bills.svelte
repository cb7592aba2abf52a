<script lang="ts">
  import Receipt from '@lucide/svelte/icons/receipt-text';

  import { bought, costs, month as monthOf, monthName } from '../lib/bill';
  import { DAY, dayOf } from '../lib/days';
  import { decimal, dollars, duration, hourly } from '../lib/format';
  import { sum, totalRate } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { Polled } from '../lib/polled.svelte';
  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import type { Bill, Earnings } from '../lib/types';
  import Amount from '../parts/Amount.svelte';
  import BillLines from '../parts/BillLines.svelte';
  import DailyBudget from '../parts/DailyBudget.svelte';
  import HeldVoucher from '../parts/HeldVoucher.svelte';
  import LockedFunds from '../parts/LockedFunds.svelte';
  import Spending from '../parts/Spending.svelte';
  import Vouchers from '../parts/Vouchers.svelte';
  import Payments from '../reserve/Payments.svelte';
  import Empty from '../ui/Empty.svelte';
  import Notice from '../ui/Notice.svelte';
  import PageHeader from '../ui/PageHeader.svelte';
  import Stat from '../ui/Stat.svelte';
  import Stats from '../ui/Stats.svelte';

  /** A bill asks the chain what its transactions have cost. */
  const EVERY_MS = 30_000;
  const MONTHS = 24;

  const months = $derived(Array.from({ length: MONTHS }, (_, before) => monthOf(node.now, before)));
  const month = $derived(route.id || monthOf(node.now));
  const path = $derived(`/v1/bills/${encodeURIComponent(month)}`);
  const polled = new Polled<Bill>(() => path, EVERY_MS);
  const { value: bill, problem } = $derived(polled);
  const earnings = new Polled<Earnings>(() => (node.status?.provider ? `/v1/provider/earnings?month=${encodeURIComponent(month)}` : undefined), EVERY_MS);

  const symbol = $derived(node.status?.symbol ?? '');
  const all = $derived(bill ? costs(bill, node.leases, node.now) : []);
  const validators = $derived(BigInt(bill?.validators?.paid ?? 0));
  const spent = $derived(sum(all.map(({ amount }) => amount)) + validators);
  const inDollars = $derived(node.dollarRate ? `${t.bills.inDollars(dollars(spent, node.dollarRate))} · ` : '');
  const today = $derived(sum(all.filter(({ day }) => day === dayOf(node.now)).map(({ amount }) => amount)));
  const seconds = $derived(all.reduce((total, cost) => total + cost.seconds, 0));
  const rate = $derived(totalRate(bought(node.leases)));
  const reservations = $derived(bill?.reservations ?? []);
  const earned = $derived(BigInt(earnings.value?.net ?? 0));
</script>

<div class="page">
  <PageHeader title={t.pages.bills} hint={t.bills.hint}>
    <select aria-label={t.bills.month} value={month} onchange={(event) => route.go(`bills/${event.currentTarget.value}`)}>
      {#each months.includes(month) ? months : [month, ...months] as one (one)}<option value={one}>{monthName(one)}</option>{/each}
    </select>
  </PageHeader>

  {#if node.voucher}<HeldVoucher voucher={node.voucher} />{/if}
  {#if problem}<Notice kind="bad" text={problem} />{/if}
  {#if bill && (all.length || validators || bill.lines.length)}
    <Stats>
      <Stat
        label={node.now < bill.until ? t.bills.thisMonth : t.bills.spentIn(monthName(month))}
        hint={inDollars + (validators ? t.bills.withValidators(`${decimal(validators)} ${symbol}`) : t.bills.machineTime(duration(seconds)))}
        test="spent"
      >
        <Amount base={spent} />
      </Stat>
      {#if node.now < bill.until}
        <Stat label={t.bills.today} hint={t.bills.now(`${hourly(rate)} ${symbol}${t.perHour}`)}><Amount base={today} /></Stat>
        <Stat label={t.bills.forecast} hint={t.bills.forecastHint}><Amount base={spent + rate * BigInt(bill.until - node.now)} /></Stat>
      {:else}
        <Stat label={t.bills.average}><Amount base={(spent * BigInt(DAY)) / BigInt(bill.until - bill.from)} /></Stat>
      {/if}
      {#if earned}<Stat label={t.provider.net} hint={t.bills.earnedHint}><Amount base={earned} /></Stat>{/if}
    </Stats>
    <Spending {bill} costs={all} />
  {:else if bill && !reservations.length}
    <Empty icon={Receipt} title={t.bills.none(monthName(month))} hint={t.bills.noneHint}>
      <a class="button primary" href="#/launch">{t.bills.create}</a>
    </Empty>
  {:else if !bill && !problem}
    <p class="soft">{t.loading}</p>
  {/if}

  <div class="grid">
    <LockedFunds />
    <DailyBudget />
  </div>

  {#if node.wallet && !node.voucher}<Vouchers />{/if}

  {#if bill && (all.length || bill.lines.length || reservations.length)}<BillLines {bill} {path} />{/if}
  {#if reservations.length}<Payments lines={reservations} />{/if}
</div>
