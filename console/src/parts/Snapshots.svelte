<script lang="ts">
  import Camera from '@lucide/svelte/icons/camera';
  import Download from '@lucide/svelte/icons/download';

  import { get, post, remove } from '../lib/api';
  import { time } from '../lib/format';
  import { t } from '../lib/texts';
  import type { Snapshot } from '../lib/types';
  import Confirm from '../machine/Confirm.svelte';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';
  import Act from './Act.svelte';
  import Command from './Command.svelte';

  /** `name` is the machine's, as commands take it. */
  let { id, name }: { id: string; name: string } = $props();
  const texts = t.machine.snapshots;
  const path = $derived(`/v1/leases/${id}/snapshots`);
  let all = $state.raw<Snapshot[] | undefined>();
  let problem = $state('');
  let typed = $state('');

  $effect(() => {
    void get<Snapshot[]>(path).then((found) => (all = found), (error: Error) => (problem = error.message));
  });

  async function take() {
    all = await post(path, { name: typed.trim() || `console-${new Date().toISOString().slice(0, 19).replace(/\D/g, '')}` });
    [typed, problem] = ['', ''];
  }
  // The provider names them in its answers.
  const pathOf = (one: Snapshot) => `${path}/${encodeURIComponent(one.name)}`;
  const newest = $derived(all?.findLast((one) => /^[\w.-]+$/.test(one.name))?.name);
</script>

<Card title={texts.title} icon={Camera} hint={texts.hint}>
  {#if problem}<Notice kind="bad" text={problem} />{/if}
  {#each all ?? [] as one (one.name)}
    <div class="row apart snapshot" data-test="snapshot">
      <span><b>{one.name}</b> <span class="soft">{time(one.taken_at)}</span></span>
      <div class="row">
        <Confirm kind="small" action={texts.restore} title={texts.restoreTitle(one.name)} text={texts.restoreText} run={async () => (all = await post(`${pathOf(one)}/restore`))} />
        <Confirm kind="small danger" action={texts.remove} title={texts.removeTitle(one.name)} text={texts.removeText} run={async () => (all = await remove(pathOf(one)))} />
      </div>
    </div>
  {:else}
    {#if all}<p class="soft">{texts.none}</p>{/if}
  {/each}
  <div class="row snapshot">
    <input aria-label={texts.name} placeholder={texts.name} autocomplete="off" autocapitalize="none" bind:value={typed} />
    <Act kind="primary" run={take}>{texts.take}</Act>
  </div>
</Card>

{#if newest}
  <Card title={texts.files} icon={Download} hint={texts.filesHint}>
    <div class="stack tight">
      <Command text="sublet snapshot download {name} {newest}" />
      <Command text="sublet snapshot upload {name} {newest}.snapshot" />
    </div>
  </Card>
{/if}

<style>
  .snapshot {
    padding-top: var(--space-4);
    border-top: 1px solid var(--line);
    overflow-wrap: anywhere;
  }
  input {
    width: 14rem;
  }
</style>
