<script lang="ts">
  import { decimal } from '../../lib/format';
  import Act from '../../parts/Act.svelte';
  import Ask from '../../parts/Ask.svelte';
  import { type Action, unused } from '../lib/actions';
  import type { Lease } from '../lib/chain';
  import { getChain } from '../lib/context';
  import { s } from '../texts';

  interface Props {
    lease: Lease;
    action: Exclude<Action, 'topUp'>;
    now: number;
    run: () => Promise<void>;
    close: () => void;
  }
  let { lease, action, now, run, close }: Props = $props();
  const { symbol, notice } = getChain().network;
</script>

<Ask title={s.leases.titles[action]} {close}>
  <pre>{lease.id}</pre>
  <p>{s.leases.effects[action](`${decimal(unused(lease, now + notice))} ${symbol}`)}</p>
  <Act kind="primary danger" run={() => run().then(close)}>{s.leases.titles[action]}</Act>
</Ask>
