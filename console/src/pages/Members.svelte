<script lang="ts">
  // The members of a private market. On its host, the founder also invites and removes them here.
  import { post, remove } from '../lib/api';
  import { AMOUNT_PATTERN, machineTime, parseAmount, time } from '../lib/format';
  import { Polled } from '../lib/polled.svelte';
  import { t } from '../lib/texts';
  import type { MemberInfo, Members } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import Amount from '../parts/Amount.svelte';
  import Ask from '../parts/Ask.svelte';
  import Command from '../parts/Command.svelte';
  import Badge from '../ui/Badge.svelte';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';
  import PageHeader from '../ui/PageHeader.svelte';
  import Stat from '../ui/Stat.svelte';
  import Stats from '../ui/Stats.svelte';

  const EVERY_MS = 5_000;

  const market = new Polled<Members>('/v1/members', EVERY_MS);
  const current = $derived(market.value?.members.filter((member) => !member.removed_at) ?? []);
  const isHost = $derived(current.some((member) => member.is_own && member.is_host));
  let leaving = $state<string | undefined>();
  let credited = $state<string | undefined>();
  let amount = $state('');
  let monthly = $state(false);

  function stateOf(member: MemberInfo) {
    if (member.removed_at) return 'removed';
    return member.is_connected ? 'connected' : 'away';
  }

  async function removeMember(name: string) {
    market.set(await remove(`/v1/members/${name}`));
    leaving = undefined;
  }

  async function credit(name: string) {
    market.set(await post(`/v1/members/${name}/credits`, { amount: String(parseAmount(amount)), monthly }));
    credited = undefined;
  }
</script>

<div class="page">
  <PageHeader title={t.pages.members} hint={market.value && t.members.hint(market.value.market)} />
  {#if market.problem}<Notice text={market.problem} />{/if}
  {#if market.value}
    <Stats>
      <Stat label={t.pages.members} hint={t.members.connected(current.filter((member) => member.is_connected).length)}>{current.length}</Stat>
      <Stat label={t.members.supply} hint={t.members.supplyHint}><Amount base={market.value.supply} /></Stat>
    </Stats>
    <Card title={t.members.balance} hint={t.members.balanceHint}>
      <table>
        <thead>
          <tr>
            <th>{t.members.name}</th>
            <th class="number wide">{t.members.monthly}</th>
            <th class="number">{t.members.used}</th>
            <th class="number">{t.members.provided}</th>
          </tr>
        </thead>
        <tbody>
          {#each market.value.members as member, at (at)}
            {const standing = $derived(stateOf(member))}
            <tr data-test="member">
              <td>
                <div class="row">
                  <b title={member.account}>{member.name}</b>
                  {#if member.is_host}<Badge text={t.members.host} kind="info" />{/if}
                  <Badge text={t.members.state[standing]} kind={standing === 'connected' ? 'good' : ''} dot />
                  {#if isHost && standing !== 'removed'}
                    <button class="small" onclick={() => (credited = member.name)}>{t.members.credit}</button>
                    {#if !member.is_host}<button class="small danger" onclick={() => (leaving = member.name)}>{t.members.remove}</button>{/if}
                  {/if}
                </div>
              </td>
              <td class="number wide"><Amount base={member.monthly} /></td>
              <td class="number"><Amount base={member.spent} /><br /><small class="soft">{machineTime(member.used_seconds)}</small></td>
              <td class="number"><Amount base={member.earned} /><br /><small class="soft">{machineTime(member.provided_seconds)}</small></td>
            </tr>
          {/each}
        </tbody>
      </table>
    </Card>
    <Card title={t.members.invitations} hint={t.members.invitationsHint}>
      {#each market.value.invitations as { name, expires_at } (name)}
        <div class="row apart" data-test="invitation">
          <span><b>{name}</b> <span class="soft">{t.identity.until(time(expires_at, 'short'))}</span></span>
          {#if isHost}<Act kind="small danger" run={() => removeMember(name)}>{t.members.withdraw}</Act>{/if}
        </div>
      {/each}
      <Command text="sublet market invite --name NAME --credit 100/month" />
    </Card>
  {/if}
</div>

{#if leaving}
  <Ask title={t.members.removeTitle(leaving)} close={() => (leaving = undefined)}>
    {const leases = $derived(current.find((member) => member.name === leaving)?.open_leases)}
    <p>{t.members.removeHint}</p>
    {#if leases}<Notice text={t.members.openLeases(leases)} />{/if}
    <Act kind="danger" run={() => removeMember(leaving!)}>{t.members.remove}</Act>
  </Ask>
{/if}

{#if credited}
  <Ask title={t.members.creditTitle(credited)} close={() => (credited = undefined)}>
    <label>{t.members.amount}<input bind:value={amount} inputmode="decimal" pattern={AMOUNT_PATTERN} /></label>
    <label class="check"><input type="checkbox" bind:checked={monthly} />{t.members.eachMonth}</label>
    <Act kind="primary" disabled={parseAmount(amount) === undefined} run={() => credit(credited!)}>{t.members.give}</Act>
  </Ask>
{/if}
