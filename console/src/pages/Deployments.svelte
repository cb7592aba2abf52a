<script lang="ts">
  import Layers from '@lucide/svelte/icons/layers';

  import { hourly } from '../lib/format';
  import { sum } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { Deployment } from '../lib/types';
  import PolledList from '../parts/PolledList.svelte';
  import Spent from '../parts/Spent.svelte';
  import Item from '../ui/Item.svelte';
  import Notice from '../ui/Notice.svelte';

  function facts({ groups }: Deployment): string[] {
    const machines = groups.flatMap((group) => group.machines);
    const wanted = groups.reduce((all, group) => all + group.wanted, 0);
    return [
      t.deployments.up(machines.filter(({ state }) => state === 'up').length, wanted),
      `${hourly(sum(machines.map(({ rate }) => BigInt(rate))))} ${node.status?.symbol}${t.perHour}`,
    ];
  }
</script>

<PolledList
  path="/v1/deployments"
  title={t.pages.deployments}
  icon={Layers}
  empty={t.deployments.empty}
  create={{ href: '#/deploy', text: t.deployments.create }}
>
  {#snippet card(one: Deployment)}
    <Item
      test="deployment"
      icon={Layers}
      name={one.name}
      href="#/deployment/{one.name}"
      state={t.deployments.state[one.state]}
      tone={one.trouble ? 'warn' : one.state === 'running' ? 'good' : ''}
      facts={facts(one)}
    >
      <Spent name={t.deployments.today} spent={one.spent_today} most={one.budget_per_day} />
      {#if one.trouble}<Notice text={one.trouble} />{/if}
    </Item>
  {/snippet}
</PolledList>
