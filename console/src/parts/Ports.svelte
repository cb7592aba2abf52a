<script lang="ts">
  // The ports of a machine: how this computer reaches them, and how everybody does once they are published.
  import { get, post, remove } from '../lib/api';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Lease, PublishedPort } from '../lib/types';
  import Act from './Act.svelte';
  import Command from './Command.svelte';
  import Url from './Url.svelte';

  let { lease }: { lease: Lease } = $props();
  let open = $state<PublishedPort[]>([]);
  let added = $state<number | undefined>();
  const path = $derived(`/v1/leases/${lease.id}/ports`);

  $effect(() => {
    if (lease.ports?.length) void get<PublishedPort[]>(path).then((found) => (open = found), () => undefined);
  });

  const publish = (port: number, http: boolean) => async () => {
    open = await post(path, { port, http });
  };
  const unpublish = (port: number) => async () => {
    open = await remove(`${path}/${port}`);
  };
  const change = (verb: 'open' | 'close', port: number | undefined) => async () => {
    await post(`/v1/leases/${lease.id}/open-ports`, { [verb]: { tcp: [port] } });
    added = undefined;
    await node.read();
  };
</script>

{#each lease.ports ?? [] as port (port)}
  {@const places = open.filter((one) => one.port === port)}
  <Command text="sublet lease forward {lease.name ?? lease.id} {port}" />
  <div class="row">
    {#each places as { at } (at)}
      <Url url={at} />
    {/each}
    {#if places.length}
      <Act kind="small" run={unpublish(port)}>{t.machine.unpublish(port)}</Act>
    {:else}
      <Act kind="small" run={publish(port, true)}>{t.machine.publishWeb(port)}</Act>
      <Act kind="small" run={publish(port, false)}>{t.machine.publish(port)}</Act>
    {/if}
    <Act kind="small" run={change('close', port)}>{t.machine.closePort(port)}</Act>
  </div>
{/each}
<div class="row">
  <input type="number" min="1" max="65535" aria-label={t.machine.newPort} placeholder={t.machine.newPort} bind:value={added} />
  <Act kind="small" disabled={!added} run={change('open', added)}>{t.machine.openPort}</Act>
</div>

<style>
  input {
    width: 8rem;
  }
</style>
