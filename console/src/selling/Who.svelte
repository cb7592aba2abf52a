<script lang="ts">
  // Finds the lease behind a complaint, as `sublet provider who` does.
  import { get } from '../lib/api';
  import { parseDuration, short, time } from '../lib/format';
  import { t } from '../lib/texts';
  import type { BlockInfo, WhoAnswer, WhoMatch } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import Badge from '../ui/Badge.svelte';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';

  /** `block` asks for a reason, and then blocks the account. */
  let { blocks, block }: { blocks: BlockInfo[]; block: (match: WhoMatch) => void } = $props();
  const texts = t.provider.who;
  /** The command line has the rest. */
  const MAX_ROWS = 200;

  let endpoint = $state('');
  let at = $state('');
  let typedWithin = $state('5m');
  let answer = $state.raw<WhoAnswer | undefined>();
  const within = $derived(parseDuration(typedWithin));

  async function find() {
    // An earlier answer must not pass for that of a search that fails.
    answer = undefined;
    const query = new URLSearchParams({ endpoint: endpoint.trim(), within: String(within), ...(at.trim() ? { at: at.trim() } : {}) });
    answer = await get<WhoAnswer>(`/v1/provider/who?${query}`);
  }
  const isBlocked = (buyer: string) => blocks.some(({ account }) => account.toLowerCase() === buyer.toLowerCase());
</script>

{#snippet records(all: WhoMatch[], hasVerdict: boolean)}
  <ul class="stack tight">
    {#each all.slice(0, MAX_ROWS) as one, row (row)}
      <li class="row apart" data-test="match">
        <div>
          <p>
            {#if one.buyer}<code title={one.buyer}>{short(one.buyer)}</code>{:else}{texts.trial}{/if}
            {one.what}
            {#if hasVerdict && !one.exact}<Badge kind="warn" text={texts.possible} />{/if}
          </p>
          <small class="soft">{one.last ? t.reservations.span(time(one.first), time(one.last)) : texts.since(time(one.first))}</small>
        </div>
        <span class="row">
          {#if one.lease}
            <a class="button small" href="#/machine/{one.lease}{one.running ? '/manage' : ''}">{one.running ? texts.isolate : texts.lease}</a>
          {/if}
          {#if one.buyer && isBlocked(one.buyer)}
            <Badge kind="bad" text={t.provider.blocks.blocked} />
          {:else if one.buyer}
            <button class="small danger" onclick={() => block(one)}>{t.provider.blocks.action}</button>
          {/if}
        </span>
      </li>
    {/each}
  </ul>
  {#if all.length > MAX_ROWS}<Notice kind="info" text={texts.more(all.length - MAX_ROWS)} />{/if}
{/snippet}

<Card title={texts.title} hint={texts.hint}>
  <form class="stack" onsubmit={(event) => event.preventDefault()}>
    <div class="grid" style:--column="13rem">
      <label>{texts.endpoint}<input autocomplete="off" spellcheck="false" bind:value={endpoint} /><small>{texts.endpointHint}</small></label>
      <label>{texts.at}<input autocomplete="off" spellcheck="false" bind:value={at} /><small>{texts.atHint}</small></label>
      <label>{texts.within}<input autocomplete="off" aria-invalid={within === undefined} bind:value={typedWithin} /><small>{texts.withinHint}</small></label>
    </div>
    <div class="row"><Act kind="primary" disabled={!endpoint.trim() || within === undefined} run={find}>{texts.find}</Act></div>
  </form>
  {#if answer}
    {const searched = $derived(t.reservations.span(time(answer.from), time(answer.until)))}
    <Notice kind={answer.verdict === 'one' ? 'good' : 'warn'} alert text="{texts.verdicts[answer.verdict] ?? answer.verdict} {texts.searched(searched)}" />
    {#if answer.matches.length}{@render records(answer.matches, true)}{/if}
    {#if answer.machines.length}
      <h3>{texts.machines}</h3>
      {@render records(answer.machines, false)}
    {/if}
    {#each answer.notes as note, row (row)}<Notice kind="info" text={note} />{/each}
  {/if}
</Card>

<style>
  li > div {
    flex: 1 1 16rem;
    overflow-wrap: anywhere;
  }
</style>
