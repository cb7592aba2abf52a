<script lang="ts">
  // Starts a container or a Compose file, as `sublet run -d` and `sublet compose up -d` do. A template fills it in.
  import Container from '@lucide/svelte/icons/container';
  import Globe from '@lucide/svelte/icons/globe';
  import Layers from '@lucide/svelte/icons/layers';
  import Settings from '@lucide/svelte/icons/settings';
  import { untrack } from 'svelte';

  import { get, post } from '../lib/api';
  import { gateways } from '../lib/market';
  import { route } from '../lib/route.svelte';
  import { providers } from '../lib/providers.svelte';
  import { t } from '../lib/texts';
  import type { LaunchInfo, Volume } from '../lib/types';
  import Card from '../ui/Card.svelte';
  import Notice from '../ui/Notice.svelte';
  import { Checked } from './checked.svelte';
  import { type Pair, listed, nameOf, named, randomHex, words } from './fields';
  import Form from './Form.svelte';
  import Images from './Images.svelte';
  import { Order, minimumOf } from './order.svelte';
  import Pairs from './Pairs.svelte';
  import Period from './Period.svelte';
  import Placement from './Placement.svelte';
  import Sizes from './Sizes.svelte';
  import { type TemplateName, templates } from './templates';

  let { what }: { what: 'container' | 'compose' | TemplateName } = $props();
  const PATH = '/v1/launch/workload';
  const texts = t.launch.workload;

  // The page is mounted anew for another kind.
  const kind = untrack(() => what);
  const template = kind === 'container' || kind === 'compose' ? undefined : { ...templates[kind], ...t.templates[kind] };
  const isCompose = kind === 'compose' || !!template?.compose;
  const heading = isCompose ? t.launch.kinds.compose : t.launch.kinds.container;

  let image = $state(template?.image ?? '');
  let compose = $state(template?.compose ?? '');
  let command = $state('');
  let ports = $state(template?.ports ?? '');
  let restarts = $state(true);
  let typedName = $state(template ? kind : '');
  let variables = $state<Pair[]>([
    ...(template?.secrets ?? []).map((name): Pair => [name, randomHex(12)]),
    ...Object.entries(template?.variables ?? {}),
  ]);
  let volumes = $state<Pair[]>(template?.data ? [[`${kind}-data`, template.data]] : []);
  let isPublic = $state(true);
  let typedDomain = $state('');
  let chosenPort = $state<number | undefined>();
  let existing = $state.raw<Volume[]>([]);
  let fileProblem = $state('');

  const name = $derived(typedName || nameOf(image));
  const argv = $derived(words(command));
  const contents = $derived({
    name,
    variables: Object.fromEntries(named(variables)),
    ...(isCompose
      ? { compose }
      : {
          container: {
            image: image.trim(),
            command: argv ?? [],
            ports: listed(ports),
            volumes: named(volumes).map((volume) => volume.join(':')),
            restart: restarts ? 'unless-stopped' : 'no',
          },
        }),
  });

  // The node tells which ports speak HTTP, which decides whether the machine needs an ingress.
  const plan: Checked<LaunchInfo> = new Checked(() =>
    (isCompose ? compose : image).trim() ? [PATH, { ...contents, machine: machine(), dry_run: true }] : undefined,
  );
  const httpPorts: number[] = $derived(plan.value?.http_ports ?? []);
  const isServed: boolean = $derived(isPublic && httpPorts.length > 0);
  const domain: string = $derived(isServed ? typedDomain.trim().replace(/\.+$/, '').toLowerCase() : '');
  const port = $derived(httpPorts.find((one) => one === chosenPort) ?? httpPorts[0]);
  const ingress: string = $derived(isServed ? (domain ? 'ingress=domain' : 'ingress=http') : '');

  const order: Order = new Order(() => ({
    kind: 'containers',
    minimum: minimumOf(template ?? {}),
    memoryMib: Math.max(1024, template?.memoryMib ?? 0),
    docker: true,
    ingress,
  }));
  /** Serves the addresses if no provider that fits has an ingress. */
  const gateway = $derived(ingress && !order.ingress ? gateways(order.offers.filter(({ traits }) => traits.includes(ingress)))[0] : undefined);
  const lacksIngress = $derived(!!ingress && !order.ingress && !gateway && order.fit.length > 0);
  const reused = $derived(existing.filter((volume) => plan.value?.volumes.includes(volume.name)));

  function machine() {
    // Without an offer there is no price, and the contents are checked all the same.
    const wanted = { unit: { ...order.size }, image: order.image, traits: order.traits, max_rate: String(order.top || 1n), ...order.speedField };
    return order.interruptible ? { ...wanted, interruptible: true } : wanted;
  }
  const request = (total: bigint) => ({
    ...contents,
    machine: machine(),
    budget: String(total),
    seconds: order.renews ? null : order.duration,
    domains: domain ? [{ name: domain, port }] : [],
    via: gateway?.node ?? null,
  });

  async function verify(total: bigint) {
    if (!argv) throw new Error(t.launch.unclosedQuote);
    if (domain && lacksIngress) throw new Error(texts.noDomains);
    await post(PATH, { ...request(total), dry_run: true });
    // The summary was made without an answer, and so without ports and reserve.
    if (plan.problem) throw new Error(plan.problem);
  }

  async function start(total: bigint) {
    await post(PATH, request(total));
    route.go('containers');
  }

  async function open({ currentTarget }: { currentTarget: HTMLInputElement }) {
    const MAX_BYTES = 1 << 20;
    const file = currentTarget.files?.[0];
    fileProblem = file && file.size > MAX_BYTES ? texts.tooLarge : '';
    if (file && !fileProblem) compose = await file.text();
  }

  void get<Volume[]>('/v1/volumes').then((all) => (existing = all), () => undefined);
</script>

<Form
  title={template ? texts.runTemplate(template.title) : isCompose ? texts.runCompose : texts.runContainer}
  hint={template?.hint ?? heading.hint}
  icon={template?.icon ?? (isCompose ? Layers : Container)}
  {order}
  action={texts.go}
  facts={[
    [t.launch.name, name],
    [texts.images, plan.isGood ? (plan.value?.images.join(', ') ?? '') : ''],
    [texts.address, isServed && !lacksIngress ? domain || texts.generated : texts.private],
  ]}
  reserve={BigInt(plan.value?.reserve ?? 0)}
  isPending={plan.isPending}
  {verify}
  {start}
>
  <Card title={heading.title} icon={isCompose ? Layers : Container}>
    {#if isCompose}
      <label>
        {texts.file}
        <textarea rows="14" required wrap="off" spellcheck="false" autocapitalize="none" placeholder={texts.example} bind:value={compose}></textarea>
        <small>{texts.fileHint}</small>
      </label>
      <label>{texts.open}<input type="file" accept=".yml,.yaml,.json" onchange={open} /></label>
    {:else}
      <div class="grid" style:--column="13rem">
        <label>
          {texts.image}
          <input required placeholder="nginx:1.27" autocomplete="off" autocapitalize="none" spellcheck="false" bind:value={image} />
          <small>{texts.imageHint}</small>
        </label>
        <label>{t.launch.ports}<input autocomplete="off" bind:value={ports} /><small>{texts.portsHint}</small></label>
      </div>
      <label>
        {t.launch.command}
        <input autocomplete="off" autocapitalize="none" spellcheck="false" bind:value={command} />
        <small>{texts.commandHint}</small>
      </label>
      <label class="check"><input type="checkbox" bind:checked={restarts} />{texts.restarts}</label>
    {/if}
    <div role="status" class={{ 'sr-only': !fileProblem && !plan.problem }}>
      {#if fileProblem || plan.problem}<Notice kind="bad" text={fileProblem || plan.problem} />{/if}
    </div>
  </Card>

  <Card title={t.launch.settings} icon={Settings}>
    <label>
      {t.launch.name}
      <input class="short" placeholder={name} pattern="[a-z]([a-z0-9\-]*[a-z0-9])?" maxlength="12" autocomplete="off" bind:value={typedName} />
      <small>{texts.nameHint}</small>
    </label>
    <Pairs texts={t.launch.variables} hint={isCompose ? texts.interpolated : undefined} bind:rows={variables} />
    {#if template?.secrets}<Notice kind="info" text={texts.secrets} />{/if}
    {#if !isCompose}<Pairs texts={t.launch.volumes} bind:rows={volumes} />{/if}
    {#if reused.length}<Notice text={texts.reused(reused.map((volume) => volume.name).join(', '))} />{/if}
    <details>
      <summary>{texts.otherImage}</summary>
      <div class="stack tight">
        <p class="soft"><small>{texts.otherImageHint}</small></p>
        <Images {order} hideLabel />
      </div>
    </details>
  </Card>

  <Card title={texts.address} icon={Globe} hint={texts.addressHint}>
    {#if httpPorts.length}
      <label class="check"><input type="checkbox" bind:checked={isPublic} />{texts.isPublic(httpPorts.join(', '))}</label>
    {:else}
      <p class="soft">{texts.noHttp}</p>
    {/if}
    {#if isServed}
      <div class="grid" style:--column="13rem">
        <label>
          {t.addresses.domain}
          <input autocomplete="off" autocapitalize="none" spellcheck="false" bind:value={typedDomain} />
          <small>{t.addresses.domainHint}</small>
        </label>
        {#if domain && httpPorts.length > 1}
          <label>
            {texts.domainPort}
            <select bind:value={() => port, (value) => (chosenPort = value)}>
              {#each httpPorts as one (one)}<option value={one}>{one}</option>{/each}
            </select>
          </label>
        {/if}
      </div>
      {#if gateway}<Notice kind="info" text={texts.gateway(providers.label(gateway.provider))} />{/if}
      {#if lacksIngress}<Notice text={domain ? texts.noDomains : texts.noIngress} />{/if}
      {#if template?.hasSetup}<Notice text={texts.setup} />{/if}
    {/if}
  </Card>

  <Sizes {order} hint={texts.sizeHint} />
  <Placement {order} />
  <Period {order} />
</Form>

<style>
  textarea {
    font-family: var(--mono);
    font-size: var(--text-sm);
  }
  .short {
    max-width: 12rem;
  }
</style>
