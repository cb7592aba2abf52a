<script lang="ts">
  // Who this node is to others, what they say of its account and it of them, and which machines of others it may use.
  import { get, post } from '../lib/api';
  import { short, time } from '../lib/format';
  import { t } from '../lib/texts';
  import type { Credential, Grant, Identity } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import Command from '../parts/Command.svelte';
  import Badge from '../ui/Badge.svelte';
  import Card from '../ui/Card.svelte';
  import PageHeader from '../ui/PageHeader.svelte';

  let who = $state.raw<Identity | undefined>();
  let all = $state.raw<Credential[]>([]);
  let grants = $state.raw<Grant[]>([]);
  let jwt = $state('');

  const load = () => get<Credential[]>('/v1/credentials').then((found) => (all = found), () => undefined);
  void get<Identity>('/v1/identity').then((found) => (who = found), () => undefined);
  void get<Grant[]>('/v1/grants').then((found) => (grants = found), () => undefined);
  void load();

  async function add() {
    await post('/v1/credentials/held', { jwt: jwt.trim() });
    jwt = '';
    await load();
  }
  const revoke = (one: Credential) => async () => {
    await post(`/v1/credentials/${one.id}/revoke`);
    await load();
  };
  const mine = (one: Credential) => one.issuer === who?.account.did;
  const text = (value: unknown) => (typeof value === 'string' ? value : JSON.stringify(value));
</script>

<div class="page">
  <PageHeader title={t.pages.identity} hint={t.identity.hint} />
  {#if who}
    <Card title={t.identity.names}>
      <dl class="facts">
        <dt>{t.identity.account}</dt>
        <dd><code>{who.account.did}</code></dd>
        <dt>{t.identity.node}</dt>
        <dd><code>{who.node.did}</code></dd>
      </dl>
    </Card>
  {/if}
  <Card title={t.identity.credentials} hint={t.identity.credentialsHint}>
    {#each all as one (one.id)}
      <div class="row apart" data-test="credential">
        <div class="what">
          <b>{one.kind}</b> {#if one.revoked}<Badge text={t.identity.revoked} kind="bad" />{/if}
          <p class="soft">
            {mine(one) ? t.identity.of(short(one.subject)) : t.identity.by(short(one.issuer))}{#if one.valid_until}, {t.identity.until(time(one.valid_until))}{/if}
          </p>
          <p>{#each Object.entries(one.claims) as [name, value] (name)}<code>{name}={text(value)}</code> {/each}</p>
        </div>
        {#if mine(one) && !one.revoked}<Act kind="small danger" run={revoke(one)}>{t.identity.revoke}</Act>{/if}
      </div>
    {:else}
      <p class="soft">{t.identity.none}</p>
    {/each}
    <label>{t.identity.add}<textarea rows="3" bind:value={jwt}></textarea><small>{t.identity.addHint}</small></label>
    <div class="row"><Act disabled={!jwt.trim()} run={add}>{t.identity.keep}</Act></div>
  </Card>
  <Card title={t.identity.grants}>
    {#each grants as one (one.lease + one.account)}
      <div>
        <p><b>{one.roles}</b> <span class="soft">{one.until ? t.identity.until(time(one.until)) : t.identity.always}</span></p>
        <Command text="sublet ssh {one.lease}" />
      </div>
    {:else}
      <p class="soft">{t.identity.noGrants}</p>
    {/each}
  </Card>
</div>

<style>
  .what {
    min-width: 0;
    overflow-wrap: anywhere;
  }
</style>
