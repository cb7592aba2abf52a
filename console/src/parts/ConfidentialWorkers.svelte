<script lang="ts">
  import { get } from '../lib/api';
  import { short, time } from '../lib/format';
  import { t } from '../lib/texts';
  import type { ApplicationKeys } from '../lib/types';
  import { watching } from '../lib/watching';
  import Card from '../ui/Card.svelte';
  import Message from '../ui/Message.svelte';
  import Pill from './Pill.svelte';

  const EVERY_MS = 30_000;
  const MAX_ROWS = 50;

  const { path }: { path: string } = $props();
  const texts = t.applications.keys;
  let keys = $state.raw<ApplicationKeys | undefined>();
  let problem = $state('');

  const poll = (): Promise<unknown> => get<ApplicationKeys>(`${path}/keys`).then(
    (found) => ([keys, problem] = [found, '']),
    (error: Error) => (problem = error.message),
  );
  $effect(() => watching(EVERY_MS, () => void poll()));
</script>

{#if problem}
  <p class="card soft">{problem}</p>
{:else if keys && keys.groups.length + keys.releases.length}
  <Card title={texts.title}>
    {#each keys.groups as group (group.name)}
      <p data-test="confidential-group">
        <strong>{group.name}</strong>
        {#if group.problem}
          <Pill text={texts.cannotRun} kind="warn" /> <Message text={group.problem} />
        {:else}
          <Pill text={group.emulated ? texts.emulated : texts.sealed} kind={group.emulated ? 'warn' : 'good'} />
          {texts.holders(group.key_threshold, group.key_holders.length)}
        {/if}
      </p>
    {/each}
    {#if keys.releases.length}
      <table>
        <thead><tr><th>{texts.recorded}</th><th>{t.applications.epoch}</th><th>{t.applications.head.host}</th></tr></thead>
        <tbody>
          {#each keys.releases.slice(-MAX_ROWS).toReversed() as release, place (place)}
            <tr data-test="key-release">
              <td>{time(release.at)}</td><td>{release.epoch}</td><td><code>{short(release.host)}</code></td>
            </tr>
          {/each}
        </tbody>
      </table>
      {#if keys.releases.length > MAX_ROWS}<p class="soft">{texts.earlier(keys.releases.length - MAX_ROWS)}</p>{/if}
    {:else}
      <p class="soft">{texts.none}</p>
    {/if}
  </Card>
{/if}
