<script lang="ts">
  // Tickets with which other nodes reach a port of a machine, as `sublet lease share` makes them.
  import Ticket from '@lucide/svelte/icons/ticket';

  import { get, post, remove } from '../lib/api';
  import { parseDuration, short, time } from '../lib/format';
  import { t } from '../lib/texts';
  import type { Lease, TicketInfo } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import Ask from '../parts/Ask.svelte';
  import Command from '../parts/Command.svelte';
  import Card from '../ui/Card.svelte';

  let { lease }: { lease: Lease } = $props();
  const SSH = 22;
  const texts = t.machine.shares;
  const path = $derived(`/v1/leases/${lease.id}/tickets`);
  const ports = $derived([...(lease.ports ?? []), SSH]);

  let all = $state.raw<TicketInfo[]>([]);
  let asking = $state(false);
  let port = $state(SSH);
  let to = $state('');
  let howLong = $state('');
  const seconds = $derived(howLong.trim() ? parseDuration(howLong) : null);
  const key = $derived(keyOf(to.trim()));

  /** A node's key, also from its peer id, which is that key behind a prefix in base 58. */
  function keyOf(text: string) {
    if (/^0x[0-9a-f]{64}$/i.test(text)) return text;
    const DIGITS = '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz';
    if (!/^12D3KooW[1-9A-HJ-NP-Za-km-z]{44}$/.test(text)) return undefined;
    return `0x${[...text].reduce((sum, digit) => sum * 58n + BigInt(DIGITS.indexOf(digit)), 0n).toString(16).slice(-64)}`;
  }

  $effect(() => {
    void get<TicketInfo[]>(path).then((found) => (all = found), () => undefined);
  });

  async function share() {
    await post(path, { port, to: key, seconds });
    [all, asking, to] = [await get<TicketInfo[]>(path), false, ''];
  }
</script>

<Card title={texts.title} icon={Ticket} hint={texts.hint}>
  {#snippet actions()}<button class="small" onclick={() => ([asking, port] = [true, ports[0] ?? SSH])}>{texts.add}</button>{/snippet}
  {#each all as one (one.id)}
    <div class="stack tight" data-test="share">
      <div class="row apart">
        <span>
          <b>{texts.port(one.port)}</b> <code title={one.to}>{short(one.to)}</code>
          <span class="soft">{one.until ? t.grants.until(time(one.until)) : t.grants.always}</span>
        </span>
        <Act kind="small danger" run={async () => (all = await remove(`${path}/${one.id}`))}>{t.grants.revoke}</Act>
      </div>
      <Command text={one.ticket} />
    </div>
  {:else}
    <p class="soft">{texts.none}</p>
  {/each}
</Card>

{#if asking}
  <Ask title={texts.add} close={() => (asking = false)}>
    <label>
      {t.addresses.port}
      <select bind:value={port}>
        {#each ports as one (one)}<option value={one}>{one}</option>{/each}
      </select>
    </label>
    <label>{texts.node}<input bind:value={to} placeholder="12D3KooW…" autocomplete="off" /><small>{texts.nodeHint}</small></label>
    <label>{t.grants.time}<input bind:value={howLong} autocomplete="off" /><small>{t.grants.timeHint}</small></label>
    <Act kind="primary" disabled={!key || seconds === undefined} run={share}>{texts.create}</Act>
  </Ask>
{/if}
