<script lang="ts">
  // The most that machines may cost on a day, set where it stands.
  import Gauge from '@lucide/svelte/icons/gauge';

  import { get, post } from '../lib/api';
  import { editable, parseAmount } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Budget } from '../lib/types';
  import { watching } from '../lib/watching';
  import Card from '../ui/Card.svelte';
  import Act from './Act.svelte';
  import Spent from './Spent.svelte';

  const EVERY_MS = 10_000;
  let now = $state.raw<Budget | undefined>();
  let editing = $state(false);
  let text = $state('');
  const amount = $derived(parseAmount(text));

  $effect(() => watching(EVERY_MS, () => void get<Budget>('/v1/budget').then((found) => (now = found), () => undefined)));

  function edit() {
    [text, editing] = [now?.per_day ? editable(BigInt(now.per_day)) : '', true];
  }
  const set = (per_day: string | null) => async () => {
    now = await post<Budget>('/v1/budget', { per_day });
    editing = false;
  };
</script>

<Card title={t.bills.budget} hint={now && (now.per_day ? t.bills.budgetHint : t.bills.noBudget)} icon={Gauge} data-test="budget">
  {#if now}
    <Spent name={t.bills.committed} spent={now.today} most={now.per_day} />
    {#if editing}
      <label>
        {t.bills.perDay} ({node.status?.symbol})
        <input inputmode="decimal" autocomplete="off" bind:value={text} />
        {#if text && !amount}<small role="alert">{t.money.wrong}</small>{/if}
      </label>
      <div class="row">
        <Act kind="primary" disabled={!amount} run={set(String(amount))}>{t.bills.save}</Act>
        <button onclick={() => (editing = false)}>{t.cancel}</button>
      </div>
    {:else}
      <div class="row">
        <button onclick={edit}>{now.per_day ? t.bills.change : t.bills.set}</button>
        {#if now.per_day}<Act run={set(null)}>{t.bills.clear}</Act>{/if}
      </div>
    {/if}
  {:else}
    <p class="soft">{t.loading}</p>
  {/if}
</Card>
