<script lang="ts">
  // The end of a dialog that spends money: the cost, the deposit that it needs, and the button.
  import Deposit from '../launch/Deposit.svelte';
  import { canDeposit, depositFirst, missingFor } from '../launch/funds';
  import { t } from '../lib/texts';
  import Act from '../parts/Act.svelte';
  import Amount from '../parts/Amount.svelte';

  interface Props {
    label: string;
    /** Base units. */
    cost: bigint;
    /** What the node says is missing in the Market. By default it follows from the balance. */
    missing?: bigint;
    /** Whether a reservation pays, so that the cost is nominal. */
    isReserved?: boolean;
    action: string;
    disabled?: boolean;
    run: () => Promise<unknown>;
  }
  let { label, cost, missing, isReserved = false, action, disabled = false, run }: Props = $props();
  const deposit = $derived(missing ?? missingFor(cost));

  async function pay() {
    // It may be another function once the deposit has changed the page.
    const confirmed = run;
    await depositFirst(deposit);
    await confirmed();
  }
</script>

<div aria-live="polite">
  <p class="soft">{label}</p>
  <p class="big" data-test="price">{#if isReserved}{t.reservations.reserved}{:else}<Amount base={cost || undefined} />{/if}</p>
</div>
<Deposit amount={deposit} />
<Act kind="primary" disabled={disabled || !cost || !canDeposit(deposit)} run={pay}>{action}</Act>

<style>
  div {
    padding-top: var(--space-3);
    border-top: 1px solid var(--line);
  }
</style>
