<script lang="ts">
  // The frame of each form: its sections, and beside them the running total with the button that pays.
  import { type Snippet, untrack } from 'svelte';

  import { post } from '../lib/api';
  import { duration, size, time } from '../lib/format';
  import { t } from '../lib/texts';
  import type { BidCheck } from '../lib/types';
  import Amount from '../parts/Amount.svelte';
  import Dollars from '../parts/Dollars.svelte';
  import type { Icon } from '../ui/icon';
  import Notice from '../ui/Notice.svelte';
  import PageHeader from '../ui/PageHeader.svelte';
  import { Checked } from './checked.svelte';
  import Deposit from './Deposit.svelte';
  import { canDeposit, depositFirst, larger, missingFor, missingForLimit, money } from './funds';
  import { misfits } from './offers';
  import type { Order } from './order.svelte';
  import { whyNot } from './reserved';

  interface Props {
    title: string;
    hint: string;
    icon: Icon;
    order: Order;
    /** The name of the button. */
    action: string;
    /** The form's own lines of the summary. */
    facts?: [name: string, value: string][];
    /** What a budget holds beside the rent. By default, the deposit for validators. */
    reserve?: bigint;
    /** Whether the form itself still waits for the node. */
    isPending?: boolean;
    /** Throws if the node would refuse. No money has moved before it returns. */
    verify: (total: bigint, extra: bigint) => Promise<unknown>;
    /** Spends at most `total`, of which `extra` is not rent. */
    start: (total: bigint, extra: bigint) => Promise<void>;
    children: Snippet;
  }
  let { title, hint, icon, order, action, facts = [], reserve, isPending = false, verify, start, children }: Props = $props();
  const texts = t.launch.summary;
  /** A click this soon after the market has raised the total may have been meant for the one before. */
  const NOTICE_MS = 2_000;
  const id = $props.id();

  const check = new Checked<BidCheck>(() => (order.isPriced ? ['/v1/bids/check', order.bid] : undefined));
  const extra = $derived(reserve ?? BigInt(check.value?.validators_deposit ?? 0));
  const total = $derived(order.renews ? (order.limit ?? 0n) : order.prepaid + extra);
  const required = $derived(check.isGood ? BigInt(check.value?.missing ?? 0) : missingFor(order.prepaid));
  const deposit = $derived(order.limit && !order.reserved ? larger(required, missingForLimit(order.limit)) : required);
  const isLimitLow = $derived(order.limit !== undefined && order.limit < order.prepaid + extra);
  const isReady = $derived(order.isPriced && total > 0n && !isLimitLow && canDeposit(deposit) && !check.isPending && !isPending);

  let stage = $state<keyof typeof texts.stages | undefined>();
  let problem = $state('');
  let raisedAt = -Infinity;
  let before = untrack(() => ({ offers: order.answer?.offers, top: order.top }));

  $effect(() => {
    const offers = order.answer?.offers;
    const top = order.top;
    if (offers !== before.offers && before.top && top > before.top) raisedAt = performance.now();
    before = { offers, top };
  });

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    if (!isReady || stage) return;
    // What was on the screen is what is confirmed, whatever the market does meanwhile.
    const shown = { total, extra, deposit, validators: BigInt(check.value?.validators_deposit ?? 0), bid: order.bid };
    [stage, problem] = ['check', ''];
    order.freeze();
    try {
      if (performance.now() - raisedAt < NOTICE_MS) throw new Error(texts.changed);
      const [, now] = await Promise.all([verify(shown.total, shown.extra), post<BidCheck>('/v1/bids/check', shown.bid)]);
      if (BigInt(now.missing) > shown.deposit || BigInt(now.validators_deposit ?? 0) > shown.validators) {
        check.value = now;
        throw new Error(texts.changed);
      }
      stage = 'deposit';
      await depositFirst(shown.deposit);
      stage = 'start';
      await start(shown.total, shown.extra);
    } catch (error) {
      problem = (error as Error).message;
    } finally {
      stage = undefined;
      order.thaw();
    }
  }
</script>

<div class="page">
  <PageHeader {title} {hint} {icon} back={{ href: '#/launch', text: t.launch.title }} />
  <div class="columns">
    <form {id} onsubmit={submit}>
      <fieldset class="stack" disabled={!!stage}>{@render children()}</fieldset>
    </form>

    <aside class="card stack" aria-label={texts.title} data-test="summary">
      <h2>{texts.title}</h2>
      <dl>
        {#each [...facts, [texts.size, size(order.reserved?.series.unit ?? order.size)], [texts.image, order.image], [texts.region, order.region || t.launch.place.anywhere]] as [name, value] (name)}
          {#if value}<div><dt>{name}</dt><dd>{value}</dd></div>{/if}
        {/each}
        {#if order.uptime}<div><dt>{texts.uptime}</dt><dd>{t.launch.place.promise(order.uptime)}</dd></div>{/if}
        {#if order.minSpeed}<div><dt>{t.speed.name}</dt><dd>{t.speed.atLeast(order.minSpeed)}</dd></div>{/if}
        {#if order.interruptible && !order.reserved}<div><dt>{texts.interruptions}</dt><dd>{texts.allowed}</dd></div>{/if}
      </dl>
      {#if order.reservation}
        <label class="check">
          <input type="checkbox" disabled={!!stage} bind:checked={order.usesReservation} />{t.reservations.launch.use(order.reservation.id)}
        </label>
      {:else if order.candidates[0]}
        <Notice kind="info" text={t.reservations.launch.notUsed(order.candidates[0].id, whyNot(order.candidates[0], order.duration))} />
      {/if}
      {#if order.reserved}
        <div class="total" aria-live="polite">
          <p class="soft">{texts.total}</p>
          <p class="big">{t.reservations.launch.total}</p>
          <p class="soft"><small>{t.reservations.launch.terms(time(order.reserved.end, 'short'))}</small></p>
        </div>
        <Deposit amount={deposit} />
        {#each check.isGood ? (check.value?.warnings ?? []) : [] as text (text)}<Notice {text} />{/each}
      {:else if order.fit[0]}
        {const cheapest = $derived(BigInt(order.fit[0].rate))}
        <dl>
          <div><dt>{texts.cheapest(order.fit.length)}</dt><dd><Amount base={cheapest * 3600n} per={t.perHour} /></dd></div>
          {#if order.top > cheapest}<div><dt>{order.needs.kind === 'containers' ? texts.replacement : texts.top}</dt><dd><Amount base={order.top * 3600n} per={t.perHour} /></dd></div>{/if}
          <div><dt>{texts.prepaid(duration(order.duration))}</dt><dd><Amount base={order.prepaid} /></dd></div>
          {#if extra}<div><dt>{reserve === undefined ? texts.validators : order.uptime ? texts.both : texts.reserve}</dt><dd><Amount base={extra} /></dd></div>{/if}
        </dl>
        <div class="total" aria-live="polite">
          <p class="soft">{order.renews ? texts.limit : texts.total}</p>
          <p class="big" aria-busy={order.isPending} data-test={order.isPending ? undefined : 'total'}><Amount base={total || undefined} /></p>
          {#if total}<Dollars base={total} />{/if}
          <p class="soft"><small>{texts.refund}{order.isCeiling ? ` ${texts.ceiling}` : ''}</small></p>
        </div>
        {#if order.renews && order.limit === undefined}<Notice kind="info" text={texts.limitMissing} />{/if}
        {#if isLimitLow}<Notice text={texts.limitLow(money(order.prepaid + extra))} />{/if}
        <Deposit amount={deposit} />
        {#each check.isGood ? (check.value?.warnings ?? []) : [] as text (text)}<Notice {text} />{/each}
      {:else if !order.isPending}
        {const quote = $derived(order.answer?.quote)}
        <div class="stack tight total" aria-live="polite">
          <p><b>{texts.none}</b></p>
          <ul class="soft">
            {#if quote?.refusal?.kind === 'price'}
              <li>{texts.tooDear(money(BigInt(quote.cheapest) * 3600n))}</li>
            {:else if order.matching[0]}
              <li>{order.answer?.problem ?? quote?.refusal?.text}</li>
            {:else}
              {#each misfits(order.offers, order.criteria) as [rule, count] (rule)}
                <li>{texts.misfit(count, texts.rules[rule])}</li>
              {:else}
                <li>{texts.empty}</li>
              {/each}
            {/if}
          </ul>
          <a href="#/market">{texts.market}</a>
        </div>
      {/if}
      {#if problem}<Notice kind="bad" alert text={problem} />{/if}
      <button class="primary large" form={id} disabled={!isReady || !!stage}>{stage ? texts.stages[stage] : action}</button>
    </aside>

    {#if order.fit[0] && !order.reserved}
      <p class="bar" aria-hidden="true">
        <span><Amount base={BigInt(order.fit[0].rate) * 3600n} per={t.perHour} /></span>
        <span><span class="soft">{order.renews ? texts.limit : texts.total}</span> <b><Amount base={total || undefined} /></b></span>
      </p>
    {/if}
  </div>
</div>

<style>
  .columns {
    display: grid;
    grid-template-columns: minmax(0, 1fr) 19rem;
    gap: var(--space-5);
    align-items: start;
  }
  aside {
    position: sticky;
    top: var(--space-5);
    max-height: calc(100dvh - 2 * var(--space-5));
    overflow-y: auto;
    gap: var(--space-3);
  }
  dl {
    display: grid;
    gap: var(--space-1);
    font-size: var(--text-sm);
  }
  dl + dl,
  .total {
    padding-top: var(--space-3);
    border-top: 1px solid var(--line);
  }
  dl div {
    display: flex;
    justify-content: space-between;
    gap: var(--space-3);
  }
  dt {
    flex: none;
    color: var(--soft);
  }
  dd {
    text-align: right;
    overflow-wrap: anywhere;
  }
  .bar {
    display: none;
  }
  @media (max-width: 1080px) {
    .columns {
      grid-template-columns: minmax(0, 1fr);
    }
    form {
      grid-area: 1 / 1;
      padding-bottom: 3.5rem;
    }
    aside {
      position: static;
      max-height: none;
    }
    /* The total stays in sight until the summary comes. */
    .bar {
      position: sticky;
      bottom: var(--space-2);
      grid-area: 1 / 1;
      align-self: end;
      display: flex;
      justify-content: space-between;
      padding: var(--space-3) var(--space-4);
      border: 1px solid var(--line);
      border-radius: var(--radius);
      background: var(--card);
      box-shadow: var(--shadow-high);
      pointer-events: none;
    }
  }
</style>
