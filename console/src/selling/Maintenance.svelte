<script lang="ts">
  // This host's maintenance window: schedules it, shows the buyers' answers, and cancels it.
  import { money } from '../launch/funds';
  import { post, remove } from '../lib/api';
  import { duration, parseDuration, short, time } from '../lib/format';
  import { node } from '../lib/node.svelte';
  import { Polled } from '../lib/polled.svelte';
  import { parseMoment } from '../lib/reservations';
  import { mayTrade } from '../lib/scope';
  import { t } from '../lib/texts';
  import type { HostMaintenance } from '../lib/types';
  import Confirm from '../machine/Confirm.svelte';
  import Act from '../parts/Act.svelte';
  import Amount from '../parts/Amount.svelte';
  import Badge from '../ui/Badge.svelte';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';

  const PATH = '/v1/provider/maintenance';
  const EVERY_MS = 3_000;
  const texts = t.provider.maintenance;

  const polled = new Polled<HostMaintenance>(PATH, EVERY_MS);
  let mayChange = $state(false);
  let typedStart = $state('');
  let typedLength = $state('');
  let force = $state(false);
  const from = $derived(parseMoment(typedStart));
  const length = $derived(parseDuration(typedLength) ?? 0);
  const isPast = $derived(!!from && from <= node.now);

  async function schedule() {
    polled.set(await post<HostMaintenance>(PATH, { from, duration: length, force }));
    [typedStart, typedLength, force] = ['', '', false];
  }
  const cancel = async () => polled.set(await remove<HostMaintenance>(PATH));

  void mayTrade().then((may) => (mayChange = may));
</script>

{#if polled.problem}<Notice kind="bad" text={polled.problem} />{/if}
{#if polled.value?.window}
  {const { leases, reservations, at_risk } = $derived(polled.value)}
  {const planned = $derived(polled.value.window)}
  {const ending = $derived(planned.phase === 'under_way' ? texts.end : texts.cancel)}
  <Card title={texts.window} data-test="window">
    {#snippet actions()}
      {#if mayChange}<Confirm kind="small danger" action={ending.action} title={ending.ask} text={ending.text} run={cancel} />{/if}
    {/snippet}
    <dl class="facts">
      <dt>{texts.state}</dt>
      <dd><Badge dot kind={planned.phase === 'scheduled' ? 'info' : 'warn'} text={texts.phases[planned.phase][0]} /> {texts.phases[planned.phase][1]}</dd>
      <dt>{texts.when}</dt>
      <dd>{t.reservations.span(time(planned.from, 'short'), time(planned.until, 'short'))} ({duration(planned.until - planned.from)})</dd>
      <dt>{texts.drains}</dt>
      <dd>{time(planned.drains_at, 'short')}</dd>
    </dl>
    {#if planned.objection}<Notice text={texts.forced(planned.objection)} />{/if}
    {#if reservations.length}<Notice text={texts.reservations(reservations.join(', '))} />{/if}
  </Card>

  <Card title={texts.buyers} hint={texts.buyersHint}>
    {#if BigInt(at_risk)}<Notice text={texts.atRisk(money(at_risk))} />{/if}
    {#if leases.length}
      <table>
        <thead>
          <tr>
            <th>{t.machine.lease}</th>
            <th class="wide">{t.machine.buyer}</th>
            <th class="wide">{t.machine.paidUntil}</th>
            <th>{texts.answer}</th>
            <th class="number">{texts.risk}</th>
          </tr>
        </thead>
        <tbody>
          {#each leases as one (one.lease)}
            <tr data-test="affected">
              <td><a class="name nowrap" href="#/machine/{one.lease}">{short(one.lease)}</a></td>
              <td class="wide"><code class="nowrap" title={one.buyer}>{short(one.buyer)}</code></td>
              <td class="wide">{time(one.funded_until, 'short')}</td>
              <td>
                {#if one.objection}
                  <Badge kind="bad" text={texts.objects} /> <small class="soft">{one.objection}</small>
                {:else}
                  <Badge kind={one.acknowledged ? 'good' : 'warn'} text={one.acknowledged ? texts.acknowledged : texts.silent} />
                {/if}
              </td>
              <td class="number"><Amount base={BigInt(one.at_risk) || undefined} /></td>
            </tr>
          {/each}
        </tbody>
      </table>
    {:else}
      <p class="soft">{texts.noLeases}</p>
    {/if}
  </Card>
{:else if polled.value}
  <Card title={texts.none} hint={texts.rules}>
    {#if polled.value.next_from}<Notice kind="info" text={texts.nextFrom(time(polled.value.next_from, 'short'))} />{/if}
    {#if mayChange}
      <div class="grid" style:--column="14rem">
        <label>
          {texts.start}
          <input type="datetime-local" aria-invalid={isPast} bind:value={typedStart} />
          <small role={isPast ? 'alert' : undefined}>{isPast ? texts.past : texts.startHint}</small>
        </label>
        <label>
          {texts.length}
          <input autocomplete="off" aria-invalid={!!typedLength.trim() && !length} bind:value={typedLength} />
          <small>{texts.lengthHint}</small>
        </label>
      </div>
      <label class="check"><input type="checkbox" bind:checked={force} />{texts.force}</label>
      <div class="row"><Act kind="primary" disabled={!from || isPast || !length} run={schedule}>{texts.announce}</Act></div>
    {/if}
  </Card>
{:else if !polled.problem}
  <p class="soft">{t.loading}</p>
{/if}
