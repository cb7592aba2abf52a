<script lang="ts">
  // For a lease whose event the endpoint has pruned, or serves too slowly.
  import type { Hex } from 'viem';

  import Act from '../../parts/Act.svelte';
  import { s } from '../texts';

  let { add }: { add: (id: Hex) => Promise<void> } = $props();
  let text = $state('');

  async function run() {
    const id = text.trim().toLowerCase();
    if (!/^0x[0-9a-f]{64}$/.test(id)) throw new Error(s.leases.noId);
    await add(id as Hex);
    text = '';
  }
</script>

<details>
  <summary>{s.leases.byId}</summary>
  <div class="row">
    <input bind:value={text} aria-label={s.leases.byId} placeholder="0x…" autocomplete="off" spellcheck="false" />
    <Act disabled={!text} {run}>{s.leases.add}</Act>
  </div>
</details>

<style>
  div {
    margin-top: var(--space-2);
  }
  input {
    flex: 1 1 10rem;
  }
</style>
