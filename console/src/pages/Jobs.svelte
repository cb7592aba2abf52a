<script lang="ts">
  import ListChecks from '@lucide/svelte/icons/list-checks';

  import { t } from '../lib/texts';
  import type { Job } from '../lib/types';
  import JobCard from '../parts/JobCard.svelte';
  import PolledList from '../parts/PolledList.svelte';
</script>

<PolledList path="/v1/jobs" title={t.pages.jobs} icon={ListChecks} empty={t.jobs.empty} create={{ href: '#/launch/job', text: t.jobs.create }}>
  {#snippet card(job: Job, mayChange: boolean, changed: () => Promise<void>)}
    <JobCard {job} {mayChange} {changed} />
  {/snippet}
</PolledList>
