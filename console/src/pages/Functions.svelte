<script lang="ts">
  import Zap from '@lucide/svelte/icons/zap';

  import { t } from '../lib/texts';
  import type { FunctionInfo } from '../lib/types';
  import FunctionCard from '../parts/FunctionCard.svelte';
  import PolledList from '../parts/PolledList.svelte';
</script>

<PolledList path="/v1/functions" title={t.pages.functions} icon={Zap} empty={t.functions.empty}>
  {#snippet card(info: FunctionInfo, mayChange: boolean, changed: () => Promise<void>)}
    <FunctionCard {info} {mayChange} {changed} />
  {/snippet}
</PolledList>
