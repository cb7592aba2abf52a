<script lang="ts">
  import { time } from '../../lib/format';
  import { t } from '../../lib/texts';
  import Badge from '../../ui/Badge.svelte';
  import type { Lease } from '../lib/chain';
  import { s } from '../texts';

  let { lease, now }: { lease: Lease; now: number } = $props();

  const { text, kind, detail } = $derived.by((): { text: string; kind: '' | 'good' | 'warn' | 'info'; detail?: string } => {
    if (lease.state === 'opened') {
      const detail = s.leases.deadline(time(lease.activateBy, 'short'));
      return now > lease.activateBy ? { text: s.leases.late, kind: 'warn', detail } : { text: s.leases.starting, kind: 'info', detail };
    }
    if (lease.state === 'active') {
      const detail = s.leases.until(time(lease.fundedUntil, 'short'));
      return now < lease.fundedUntil ? { text: s.leases.active, kind: 'good', detail } : { text: s.leases.expired, kind: 'warn', detail };
    }
    return { text: s.leases.ended, kind: '', detail: t.machine.reasons[lease.reason] };
  });
</script>

<Badge dot {text} {kind} />
<small class="soft">{detail}</small>
