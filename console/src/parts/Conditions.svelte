<script lang="ts">
  // What `sublet status` warns of, each with the buttons that resolve it.
  import { post, remove } from '../lib/api';
  import { node } from '../lib/node.svelte';
  import { Polled } from '../lib/polled.svelte';
  import { t } from '../lib/texts';
  import type { Condition, Lease } from '../lib/types';
  import { backUp, power, withoutCommand } from '../machine/actions';
  import Confirm from '../machine/Confirm.svelte';
  import Migrate from '../machine/Migrate.svelte';
  import { type Remedy, linesOf, pageOf, remediesOf } from '../machine/remedies';
  import Revive from '../machine/Revive.svelte';
  import Notice from '../ui/Notice.svelte';
  import Act from './Act.svelte';
  import AddTime from './AddTime.svelte';
  import EndLease from './EndLease.svelte';
  import MoveTokens from './MoveTokens.svelte';

  /** With a lease, only the conditions of that one. Those that `only` chooses are about the page itself, and link to no other. */
  let { lease, only }: { lease?: Lease; only?: (one: Condition) => boolean } = $props();
  const EVERY_MS = 5_000;
  const KINDS = { note: 'info', warning: 'warn', problem: 'bad' } as const;
  const texts = t.conditions;

  const polled = new Polled<Condition[]>('/v1/conditions', EVERY_MS);
  const all = $derived((polled.value ?? []).filter((one) => (lease ? one.subject === lease.id : (only?.(one) ?? true))));
  const lines = $derived(linesOf(all));
  /** What a running lease says of itself without a condition, as another account's does. */
  const others = $derived(!lease || all.length || lease.state !== 'active' ? [] : [lease.warning, lease.trouble].filter((text) => text != null));
  const summary = $derived(lease && [lease.state, lease.stopped, lease.funded_until, lease.warning, lease.trouble].join());
  let dialog = $state.raw<{ remedy: Remedy; id: string } | undefined>();

  $effect(() => {
    if (summary) void polled.read();
  });

  const leaseOf = (id: string) => node.leases.find((one) => one.id === id);
  /** An incident outlasts its lease, whose machine nothing can be done with then. */
  function applies(remedy: Remedy, { kind, subject, remedy: command }: Condition): boolean {
    // The node does not advise that for a machine that it has replaced.
    if (remedy === 'revive' && !command.includes('lease revive')) return false;
    // Nor this for a machine that moves by itself, or belongs to a deployment.
    if (remedy === 'migrate' && kind.startsWith('maintenance_') && !command.includes('sublet migrate')) return false;
    if (['deposit', 'resume', 'backUp'].includes(remedy)) return true;
    const one = leaseOf(subject);
    return one?.state === (remedy === 'revive' ? 'ended' : 'active') && !(remedy === 'migrate' && one.confidential);
  }

  function textOf({ what, remedy }: Condition, hasButtons: boolean) {
    // The problem of a deployment or function ends with its real remedy, such as a higher price limit, which has no button.
    if (hasButtons && /^sublet (deploy|function) show /.test(remedy)) return what;
    const isCommand = remedy.includes('sublet ');
    return hasButtons && isCommand ? withoutCommand(what) : `${what}: ${remedy}`;
  }

  const then = (work: () => Promise<unknown>) => async () => {
    await work();
    await polled.read();
  };
  function close() {
    dialog = undefined;
    void polled.read();
  }
</script>

{#if all.length || others.length}
  <section class="stack tight" aria-label={texts.title} data-test="conditions">
    {#each lines as one, at (`${one.kind} ${one.subject} ${lines.findIndex((other) => other.kind === one.kind && other.subject === one.subject) - at}`)}
      {const remedies = $derived(remediesOf(one).filter((remedy) => applies(remedy, one) && !(remedy === 'deposit' && node.voucher)))}
      {const link = $derived(only ? undefined : pageOf(one))}
      {const id = $derived(one.subject)}
      <Notice kind={KINDS[one.severity]} text={textOf(one, remedies.length > 0 || !!link)}>
        {#each remedies as remedy (remedy)}
          {#if remedy === 'addTime'}
            <AddTime {id} kind="small" />
          {:else if remedy === 'start'}
            <Act kind="small" run={then(() => power(id, 'start'))}>{t.machine.start}</Act>
          {:else if remedy === 'reboot'}
            <Confirm kind="small" action={t.machine.reboot} title={t.machine.manage.rebootTitle} text={t.machine.manage.rebootText} run={then(() => power(id, 'reboot'))} />
          {:else if remedy === 'resume'}
            <Act kind="small" run={then(() => remove('/v1/provider/drain'))}>{texts.remedies.resume}</Act>
          {:else if remedy === 'backUp'}
            <Act kind="small" run={then(() => backUp(id))}>{texts.remedies.backUp}</Act>
          {:else}
            <button class="small" onclick={() => (dialog = { remedy, id })}>{texts.remedies[remedy]}</button>
          {/if}
        {/each}
        {#if link && !lease}<a class="button small" href={link.href}>{texts.open[link.page]}</a>{/if}
        {#if one.incidents.length}
          <Act kind="small" run={then(() => Promise.all(one.incidents.map((subject) => post('/v1/conditions/acknowledge', { subject }))))}>{texts.acknowledge}</Act>
        {/if}
      </Notice>
    {/each}
    {#each others as text, at (at)}<Notice {text} />{/each}
  </section>
{/if}

{#if dialog}
  {const { remedy, id } = $derived(dialog)}
  {const subject = $derived(leaseOf(id))}
  {#if remedy === 'deposit'}
    <MoveTokens way="deposit" {close} />
  {:else if remedy === 'close' || remedy === 'reject'}
    <EndLease {id} way={remedy} {close} />
  {:else if remedy === 'revive'}
    <Revive {id} {close} />
  {:else if subject}
    <Migrate lease={subject} interruptible={all.some((one) => one.subject === id && one.kind === 'machine_interrupted')} {close} />
  {/if}
{/if}
