<script lang="ts">
  import { post } from '../lib/api';
  import { bytes, duration, short, time } from '../lib/format';
  import { Polled } from '../lib/polled.svelte';
  import { mayTrade } from '../lib/scope';
  import { t } from '../lib/texts';
  import type { Volume } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import Command from '../parts/Command.svelte';
  import Pill from '../parts/Pill.svelte';

  const EVERY_MS = 3_000;

  const volumes = new Polled<Volume[]>('/v1/volumes', EVERY_MS);
  const { value: all, problem } = $derived(volumes);
  let mayChange = $state(false);

  void mayTrade().then((may) => (mayChange = may));

  async function backUp(name: string): Promise<void> {
    await post(`/v1/volumes/${encodeURIComponent(name)}/backups`);
    await volumes.read();
  }
</script>

<div class="stack">
  <h1>{t.pages.volumes}</h1>
  {#if problem}<div class="notice bad"><p>{problem}</p></div>{/if}
  {#each all ?? [] as one (one.name)}
    {@const newest = one.backups.at(-1)}
    {@const trouble = one.problem ?? one.check_problem ?? one.storage?.problem}
    <article class="card stack" data-test="volume">
      <div class="row apart">
        <div class="row">
          <h2>{one.name}</h2>
          <Pill text={t.volumes.state[one.state]} kind={trouble ? 'warn' : one.state === 'attached' ? 'good' : ''} />
          {#if one.lease}<a href="#/machine/{one.lease}">{one.machine ?? t.pages.machine}</a>{/if}
        </div>
        {#if one.pending}
          <span class="soft">{t.working}</span>
        {:else if mayChange && one.state === 'attached'}
          <Act kind="small" run={() => backUp(one.name)}>{t.volumes.backUp}</Act>
        {/if}
      </div>
      <p>{newest ? t.volumes.newest(duration(one.backup_age ?? 0), bytes(newest.bytes)) : t.volumes.noBackup}</p>
      <p class="soft">{t.volumes.kept(one.backups.length, one.repository)}</p>
      {#if one.storage}
        {@const current = one.storage.copies.filter((copy) => copy.state === 'current').length}
        {#if one.settings.copies}
          <p>{t.volumes.copies(current, one.settings.copies, bytes(one.storage.used_bytes), one.settings.size_gib ?? 0)}</p>
        {/if}
        {#each one.storage.copies as copy (copy.lease)}
          <div class="row" data-test="copy">
            <Pill text={t.volumes.copyState[copy.state]} kind={copy.error || copy.leaving ? 'warn' : copy.state === 'current' ? 'good' : ''} />
            {#if copy.provider}<span>{short(copy.provider)}</span>{/if}
            {#if copy.paid_until}<span class="soft">{t.volumes.paidUntil(time(copy.paid_until))}</span>{/if}
            <span class="soft">{copy.leaving ?? copy.error}</span>
          </div>
        {/each}
      {/if}
      {#if trouble}<div class="notice"><p>{trouble}</p></div>{/if}
    </article>
  {:else}
    {#if all}
      <div class="card stack">
        <h2>{t.volumes.none}</h2>
        <p class="soft">{t.volumes.noneHint}</p>
        <Command text="sublet rent --name db -v data:/srv/data" />
      </div>
    {:else if !problem}
      <p class="card soft">{t.working}</p>
    {/if}
  {/each}
</div>

<style>
  article {
    overflow-wrap: anywhere;
  }
</style>
