<script lang="ts">
  // Rents a machine, as `sublet rent` does.
  import HardDrive from '@lucide/svelte/icons/hard-drive';
  import Server from '@lucide/svelte/icons/server';
  import Settings from '@lucide/svelte/icons/settings';

  import { get, post } from '../lib/api';
  import { node } from '../lib/node.svelte';
  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import type { Bid, ReservationInfo } from '../lib/types';
  import { showBid } from '../machine/actions';
  import Card from '../ui/Card.svelte';
  import { type Pair, listed, named } from './fields';
  import Form from './Form.svelte';
  import Images from './Images.svelte';
  import { sizeOf } from './offers';
  import { Order, SMALLEST } from './order.svelte';
  import Pairs from './Pairs.svelte';
  import Period from './Period.svelte';
  import Placement from './Placement.svelte';
  import Sizes from './Sizes.svelte';

  const texts = t.launch.machine;
  const order = new Order(() => ({ kind: 'machine', minimum: SMALLEST, memoryMib: 256, docker: false }));

  // An offer's link: #/rent/VCPUS,MIB,GIB,IMAGE/PROVIDER
  if (route.page === 'rent') {
    const [vcpus = '', mib = '', gib = '', ...image] = route.id.split(',');
    const [count, gpus] = [(text: string | null) => Math.max(0, Math.trunc(Number(text)) || 0), route.query.get('gpus')];
    if (count(vcpus)) order.chosenSize = sizeOf({ vcpus: count(vcpus), memory_mib: count(mib), disk_gib: count(gib), gpus: count(gpus) });
    [order.chosenImage, order.provider, order.wantsGpus] = [image.join(','), route.detail, count(gpus) > 0];
  }

  // The button waits for the answer, or a quick click would pay for what is already reserved.
  let isPending = $state(true);
  void get<ReservationInfo[]>('/v1/reservations')
    .then((held) => (order.held = held), () => undefined)
    .finally(() => (isPending = false));

  let name = $state('');
  let ports = $state('');
  let keys = $state('');
  let script = $state('');
  let variables = $state<Pair[]>([]);
  let volumes = $state<Pair[]>([]);

  function bid(total: bigint, extra: bigint) {
    const numbers = (isUdp: boolean) => listed(ports).filter((port) => port.endsWith('/udp') === isUdp).map((port) => parseInt(port));
    return {
      ...order.bid,
      ssh_authorized_keys: [node.status?.ssh_public_key, ...keys.split('\n')].map((key) => key?.trim()).filter(Boolean),
      ports: numbers(false),
      udp_ports: numbers(true),
      env: Object.fromEntries(named(variables)),
      volumes: Object.fromEntries(named(volumes)),
      ...(name ? { name } : {}),
      ...(script.trim() ? { user_data: script } : {}),
      ...(order.renews ? { top_up_budget: String(total - extra - order.prepaid) } : {}),
    };
  }

  async function start(total: bigint, extra: bigint) {
    showBid(await post<Bid>('/v1/bids', bid(total, extra)));
  }
</script>

<Form
  title={texts.title}
  hint={t.launch.kinds.machine.hint}
  icon={Server}
  {order}
  action={texts.go}
  facts={[[t.launch.name, name]]}
  verify={(total, extra) => post('/v1/bids/check', bid(total, extra))}
  {start}
  {isPending}
>
  <Card title={texts.image} icon={HardDrive}><Images {order} hideLabel /></Card>
  <Sizes {order} />
  <Placement {order} />
  <Period {order} />
  <Card title={t.launch.settings} icon={Settings} hint={texts.settingsHint}>
    <div class="grid" style:--column="13rem">
      <label>{t.launch.name}<input bind:value={name} pattern="[a-z0-9\-]*" maxlength="63" autocomplete="off" /><small>{texts.nameHint}</small></label>
      <label>{t.launch.ports}<input bind:value={ports} pattern="[ ,]*(\d+(\/udp)?([ ,]+|$))*" autocomplete="off" /><small>{texts.portsHint}</small></label>
    </div>
    <Pairs texts={t.launch.variables} hint={texts.variablesHint} bind:rows={variables} />
    <Pairs texts={t.launch.volumes} bind:rows={volumes} />
    <details>
      <summary>{texts.more}</summary>
      <div class="stack">
        <label>{texts.keys}<textarea rows="2" bind:value={keys} spellcheck="false"></textarea><small>{texts.keysHint}</small></label>
        <label>{texts.script}<textarea rows="4" bind:value={script} spellcheck="false"></textarea><small>{texts.scriptHint}</small></label>
      </div>
    </details>
  </Card>
</Form>

<style>
  details .stack {
    margin-top: var(--space-3);
  }
  textarea {
    font-family: var(--mono);
  }
</style>
