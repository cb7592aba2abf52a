<script lang="ts">
  // Copies a file to a machine or back, as `sublet cp` does.
  import Download from '@lucide/svelte/icons/download';
  import Upload from '@lucide/svelte/icons/upload';

  import { ask, download } from '../lib/api';
  import { bytes } from '../lib/format';
  import { t } from '../lib/texts';
  import Act from '../parts/Act.svelte';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';

  let { id }: { id: string } = $props();
  const texts = t.machine.files;
  let files = $state<FileList | null | undefined>();
  let folder = $state('/root');
  let wanted = $state('');
  let written = $state('');

  const url = (path: string) => `/v1/leases/${id}/file?${new URLSearchParams({ path })}`;

  async function upload() {
    written = '';
    const all = [...(files ?? [])];
    for (const file of all) await ask('PUT', url(`${folder.replace(/\/+$/, '')}/${file.name}`), { body: file });
    written = texts.written(all.length, bytes(all.reduce((sum, file) => sum + file.size, 0)), folder);
  }
</script>

<div class="grid">
  <Card title={texts.upload} icon={Upload} hint={texts.uploadHint}>
    <label>{texts.choose}<input type="file" multiple bind:files /></label>
    <label>{texts.folder}<input autocomplete="off" autocapitalize="none" spellcheck="false" bind:value={folder} /></label>
    <div class="row"><Act disabled={!files?.length || !folder.startsWith('/')} run={upload}>{texts.upload}</Act></div>
    {#if written}<Notice kind="good" alert text={written} />{/if}
  </Card>
  <Card title={texts.download} icon={Download} hint={texts.downloadHint}>
    <label>{texts.path}<input placeholder="/etc/hostname" autocomplete="off" autocapitalize="none" spellcheck="false" bind:value={wanted} /></label>
    <div class="row">
      <Act disabled={!wanted.startsWith('/')} run={() => download(url(wanted), wanted.split('/').at(-1) ?? '')}>{texts.download}</Act>
    </div>
  </Card>
</div>
