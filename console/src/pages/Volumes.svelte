<script lang="ts">
  import HardDrive from '@lucide/svelte/icons/hard-drive';

  import { t } from '../lib/texts';
  import type { Volume } from '../lib/types';
  import VolumeCard from '../parts/VolumeCard.svelte';
  import PolledList from '../parts/PolledList.svelte';
</script>

<PolledList path="/v1/volumes" title={t.pages.volumes} icon={HardDrive} empty={t.volumes.empty} create={{ href: '#/launch/machine', text: t.volumes.create }}>
  {#snippet card(volume: Volume, mayChange: boolean, changed: () => Promise<void>)}
    <VolumeCard {volume} {mayChange} {changed} />
  {/snippet}
</PolledList>
