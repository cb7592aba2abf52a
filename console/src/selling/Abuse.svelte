<script lang="ts">
  // Complaints, and the accounts that this node sells nothing to.
  import Ban from '@lucide/svelte/icons/ban';

  import { post, remove } from '../lib/api';
  import { short, time } from '../lib/format';
  import { Polled } from '../lib/polled.svelte';
  import { mayTrade } from '../lib/scope';
  import { t } from '../lib/texts';
  import type { BlockInfo } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import Ask from '../parts/Ask.svelte';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';
  import Who from './Who.svelte';

  const PATH = '/v1/provider/blocks';
  const EVERY_MS = 10_000;
  const PAGE = 50;
  const texts = t.provider.blocks;

  const blocks = new Polled<BlockInfo[]>(PATH, EVERY_MS);
  let mayChange = $state(false);
  let limit = $state(PAGE);
  let asking = $state<{ subject: string; reason: string } | undefined>();
  /** Who has paid for the voucher that was blocked last. */
  let sponsor = $state('');
  const subject = $derived(asking?.subject.trim() ?? '');
  const field = $derived(/^0x[\da-f]{40}$/i.test(subject) ? 'account' : /^0x[\da-f]{64}$/i.test(subject) ? 'lease' : undefined);

  const ask = (subject = '') => void (asking = { subject, reason: '' });

  async function block() {
    const made = await post<BlockInfo>(PATH, { [field!]: subject, reason: asking?.reason.trim() || null });
    [asking, sponsor] = [undefined, made.sponsor ?? ''];
    await blocks.read();
  }
  async function lift(account: string) {
    await remove(`${PATH}/${account}`);
    await blocks.read();
  }

  void mayTrade().then((may) => (mayChange = may));
</script>

{#if mayChange}<Who blocks={blocks.value ?? []} block={({ buyer }) => ask(buyer ?? '')} />{/if}

<Card title={texts.title} hint={texts.hint}>
  {#snippet actions()}
    {#if mayChange}<button class="small" onclick={() => ask()}><Ban />{texts.add}</button>{/if}
  {/snippet}
  {#if blocks.problem}<Notice kind="bad" text={blocks.problem} />{/if}
  {#if sponsor}
    <Notice alert text={texts.sponsor(sponsor)}><button class="small" onclick={() => ask(sponsor)}>{texts.blockSponsor}</button></Notice>
  {/if}
  {#each blocks.value?.slice(0, limit) ?? [] as { account, since, reason, running } (account)}
    <div class="row apart" data-test="block">
      <div class="what">
        <p><code>{account}</code></p>
        <small class="soft">{texts.since(time(since, 'short'))}{reason ? ` · ${reason}` : ''}</small>
        {#if running.length}
          <p class="row">
            <small>{texts.running}</small>
            {#each running as lease (lease)}<a href="#/machine/{lease}/manage">{short(lease)}</a>{/each}
          </p>
        {/if}
      </div>
      {#if mayChange}<Act kind="small" run={() => lift(account)}>{texts.lift}</Act>{/if}
    </div>
  {:else}
    {#if !blocks.problem}<p class="soft">{blocks.value ? texts.none : t.loading}</p>{/if}
  {/each}
  {#if blocks.value && blocks.value.length > limit}
    <div><button class="small" onclick={() => (limit += PAGE)}>{t.machines.more(Math.min(PAGE, blocks.value.length - limit))}</button></div>
  {/if}
</Card>

{#if asking}
  <Ask title={texts.add} close={() => (asking = undefined)}>
    <p class="soft">{texts.effect}</p>
    <label>
      {texts.subject}
      <input autocomplete="off" spellcheck="false" aria-invalid={!!subject && !field} bind:value={asking.subject} />
      {#if subject && !field}<small role="alert">{texts.wrongSubject}</small>{/if}
    </label>
    <label>{texts.reason}<input autocomplete="off" maxlength="500" bind:value={asking.reason} /><small>{texts.reasonHint}</small></label>
    <Act kind="primary danger" disabled={!field} run={block}>{texts.action}</Act>
  </Ask>
{/if}

<style>
  .what {
    flex: 1 1 16rem;
    overflow-wrap: anywhere;
  }
</style>
