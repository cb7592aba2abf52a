<script lang="ts">
  // The form that gives a port of a machine a public address, as `sublet address add` does.
  import { untrack } from 'svelte';

  import { post } from '../lib/api';
  import { gateways } from '../lib/market';
  import { node } from '../lib/node.svelte';
  import { providers } from '../lib/providers.svelte';
  import { t } from '../lib/texts';
  import type { PublicAddress } from '../lib/types';
  import Notice from '../ui/Notice.svelte';
  import Act from './Act.svelte';
  import Ask from './Ask.svelte';

  interface Props {
    /** The machine's lease. */
    id: string;
    /** The ports to choose from. */
    ports: number[];
    /** The addresses that the machine has. */
    addresses: PublicAddress[];
    added: () => Promise<void>;
    close: () => void;
  }

  let { id, ports, addresses, added, close }: Props = $props();
  const addressOf = (port: number | undefined) => addresses.find((one) => one.port === port && !one.ending);
  // Read once: a change in the order book must not take the chosen gateway out of the list.
  const offered = gateways(node.offers ?? []);

  let port = $state(untrack(() => ports.find((one) => !addressOf(one)) ?? ports[0]));
  let typed = $state('');
  let passthrough = $state(false);
  let via = $state('');
  const domain = $derived(typed.trim().replace(/\.+$/, '').toLowerCase());
  const replaced = $derived(addressOf(port));

  async function add() {
    await post(`/v1/leases/${id}/addresses`, { port, domain: domain || null, passthrough: passthrough && !!domain, via: via || null });
    await added();
    close();
  }
</script>

<Ask title={t.addresses.add} {close}>
  <label>
    {t.addresses.port}
    <select bind:value={port}>
      {#each ports as one (one)}<option value={one}>{one}</option>{/each}
    </select>
  </label>
  <label>
    {t.addresses.domain}
    <input bind:value={typed} autocomplete="off" autocapitalize="none" spellcheck="false" />
    <small>{t.addresses.domainHint}</small>
  </label>
  <label class="check"><input type="checkbox" bind:checked={passthrough} disabled={!domain} />{t.addresses.passthrough}</label>
  <label>
    {t.addresses.gateway}
    <select bind:value={via}>
      <option value="">{t.addresses.noGateway}</option>
      {#each offered as offer (offer.node)}<option value={offer.node}>{providers.label(offer.provider)}</option>{/each}
    </select>
    <small>{t.addresses.gatewayHint}</small>
  </label>
  {#if replaced}<Notice text={t.addresses.replaces(replaced.name)} />{/if}
  <Act kind="primary" run={add}>{replaced ? t.addresses.replace : t.addresses.confirm}</Act>
</Ask>

<style>
  .check {
    display: flex;
    align-items: center;
    gap: 0.5rem;
    color: var(--text);
  }
  .check input {
    width: auto;
    min-height: 0;
  }
</style>
