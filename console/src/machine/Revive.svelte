<script lang="ts">
  // Rents the kept disk of an ended lease again, as `sublet lease revive` does.
  import { money } from '../launch/funds';
  import { SMALLEST } from '../launch/order.svelte';
  import { LONGEST_START, Quoted } from '../launch/quoted.svelte';
  import { whyNot } from '../launch/reserved';
  import { get, post } from '../lib/api';
  import { node } from '../lib/node.svelte';
  import { NOMINAL_RATE, isReserved } from '../lib/reservations';
  import { t } from '../lib/texts';
  import type { Bid, ReservationInfo } from '../lib/types';
  import Ask from '../parts/Ask.svelte';
  import Notice from '../ui/Notice.svelte';
  import { showBid } from './actions';
  import Purchase from './Purchase.svelte';
  import Time from './Time.svelte';

  let { id, close }: { id: string; close: () => void } = $props();
  const bid = $derived(node.bids.find((one) => one.id === id));
  const lease = $derived(node.leases.find((one) => one.id === id));
  const before = $derived(BigInt(bid?.max_rate ?? lease?.rate ?? 0));
  const wasReserved = $derived(!!lease && isReserved(lease));
  let seconds = $state(3600);

  let held = $state.raw<ReservationInfo | undefined>();
  let isRead = $state(false);
  $effect(() => {
    if (!wasReserved) return;
    void Promise.all([get<Bid>(`/v1/bids/${id}`), get<ReservationInfo[]>('/v1/reservations')])
      .then(([{ reservation }, all]) => (held = all.find((one) => one.id === reservation)), () => undefined)
      .finally(() => (isRead = true));
  });
  const why = $derived(held ? whyNot(held, seconds) : '');
  const paying = $derived(why ? undefined : held);
  // Where its reservation cannot pay again, the provider's own offers set the price.
  const quoted = new Quoted(
    () =>
      lease && wasReserved && !paying
        ? { unit: bid?.unit ?? SMALLEST, units: bid?.units, duration: seconds, max_activate_within: LONGEST_START, providers: [lease.provider] }
        : undefined,
    () => node.offers,
  );
  const rate = $derived(paying ? NOMINAL_RATE * BigInt(bid?.units ?? 1) : wasReserved ? quoted.limit : before);

  /** Without a rate, the node uses the reservation again. */
  const revive = (duration: number, maxRate?: bigint) => async () => {
    showBid(await post<Bid>(`/v1/leases/${id}/revive`, { duration, max_rate: maxRate?.toString() }));
    close();
  };
</script>

<Ask title={t.machine.revive} {close}>
  <p>{paying ? t.machine.reviveReserved(paying.id) : t.machine.reviveText(money(rate * 3600n))}</p>
  <Time bind:seconds />
  {#if held && why}<Notice kind="info" text={t.reservations.launch.notUsed(held.id, why)} />{/if}
  <Purchase
    label={t.launch.summary.total}
    cost={rate * BigInt(seconds)}
    isReserved={!!paying}
    action={t.machine.pay}
    disabled={wasReserved && !isRead}
    run={revive(seconds, paying ? undefined : rate)}
  />
</Ask>
