<script lang="ts">
  // A deployment's document: planned first, then applied. What was planned is what is applied.
  import { get, post } from '../lib/api';
  import { node } from '../lib/node.svelte';
  import { route } from '../lib/route.svelte';
  import { t } from '../lib/texts';
  import type { Deployment, Plan } from '../lib/types';
  import Act from '../parts/Act.svelte';
  import PlanView from '../parts/PlanView.svelte';
  import Notice from '../ui/Notice.svelte';
  import PageHeader from '../ui/PageHeader.svelte';

  /** The deployment that is changed, if it is none that is new. */
  const name = $derived(route.id);
  let text = $state('');
  let inputs = $state('');
  let planned = $state.raw<{ document: string; plan: Plan } | undefined>();
  let problem = $state('');

  $effect(() => {
    [text, inputs, planned, problem] = [name ? '' : t.deploy.example(node.status?.symbol ?? 'CTK'), '', undefined, ''];
    if (!name) return;
    get<Deployment>(`/v1/deployments/${encodeURIComponent(name)}`).then(
      (found) => (text = found.document),
      (error: Error) => (problem = error.message),
    );
  });

  const given = $derived(
    inputs.split('\n').flatMap((line) => {
      const at = line.indexOf('=');
      return at > 0 ? [[line.slice(0, at).trim(), line.slice(at + 1).trim()]] : [];
    }),
  );
  const body = $derived({ document: text, ...(name ? { name } : {}), inputs: Object.fromEntries(given) as Record<string, string> });
  const isPlanned = $derived(planned?.document === JSON.stringify(body));

  const deletes = $derived(Boolean(planned?.plan.lost_disks?.length));
  let agreed = $state(false);

  async function plan() {
    agreed = false;
    const document = JSON.stringify(body);
    planned = { document, plan: await post<Plan>('/v1/plans', body) };
  }
  async function apply() {
    const made = await post<Deployment>('/v1/deployments', body);
    route.go(`deployment/${made.name}`);
  }
  async function open(event: Event & { currentTarget: HTMLInputElement }) {
    text = (await event.currentTarget.files?.[0]?.text()) ?? text;
  }
</script>

<PageHeader title={name ? t.deploy.change(name) : t.deploy.title} back={{ href: '#/deployments', text: t.pages.deployments }} />
<div class="columns">
  <section class="stack">
    {#if problem}<Notice kind="bad" alert text={problem} />{/if}
    <div class="card stack">
      <label>
        {t.deploy.document}
        <textarea rows="18" spellcheck="false" autocomplete="off" bind:value={text}></textarea>
        <small>{t.deploy.hint}</small>
      </label>
      <label>{t.deploy.open}<input type="file" accept=".yaml,.yml,.json" onchange={open} /></label>
      <label>
        {t.deploy.inputs}
        <textarea rows="2" spellcheck="false" autocomplete="off" bind:value={inputs}></textarea>
        <small>{t.deploy.inputsHint}</small>
      </label>
    </div>
  </section>
  <aside class="card stack" aria-live="polite">
    <h2>{t.deploy.planned}</h2>
    {#if planned}
      <PlanView plan={planned.plan} />
      {#if !isPlanned}<p>{t.deploy.old}</p>{/if}
    {:else}
      <p class="soft">{t.deploy.notPlanned}</p>
    {/if}
    {#if isPlanned && deletes}
      <label class="check"><input type="checkbox" bind:checked={agreed} />{t.deploy.agree}</label>
    {/if}
    <div class="row">
      <Act kind={isPlanned ? '' : 'primary'} disabled={!text.trim()} run={plan}>{t.deploy.plan}</Act>
      {#if isPlanned}<Act kind="primary" disabled={deletes && !agreed} run={apply}>{t.deploy.apply}</Act>{/if}
    </div>
  </aside>
</div>

<style>
  .columns {
    display: grid;
    grid-template-columns: minmax(0, 1.4fr) minmax(0, 1fr);
    gap: var(--space-4);
    margin-top: var(--space-5);
    align-items: start;
  }
  textarea {
    font-family: var(--mono);
    font-size: var(--text-xs);
    white-space: pre;
  }
  aside {
    position: sticky;
    top: 1.8rem;
  }
  @media (max-width: 1100px) {
    .columns {
      grid-template-columns: minmax(0, 1fr);
    }
    aside {
      position: static;
    }
  }
</style>
