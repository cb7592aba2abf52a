<script lang="ts">
  import Blocks from '@lucide/svelte/icons/blocks';

  import { short } from '../lib/format';
  import { Polled } from '../lib/polled.svelte';
  import { t } from '../lib/texts';
  import type { ApplicationShort } from '../lib/types';
  import Item from '../ui/Item.svelte';
  import ListPage from '../ui/ListPage.svelte';

  const EVERY_MS = 10_000;
  const applications = new Polled<ApplicationShort[]>('/v1/applications', EVERY_MS);
</script>

<ListPage
  title={t.pages.applications}
  icon={Blocks}
  items={applications.value?.toReversed()}
  problem={applications.problem}
  key={({ application }) => application}
  empty={t.applications.empty}
>
  {#snippet item({ application, name, version, epoch })}
    <Item
      test="application"
      icon={Blocks}
      {name}
      href="#/application/{application}"
      facts={[short(application), t.applications.short(version, epoch)]}
    />
  {/snippet}
</ListPage>
