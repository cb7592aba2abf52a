<script lang="ts">
  // The navigation: a sidebar, or on a phone a bar whose menu fills the screen.
  import LogOut from '@lucide/svelte/icons/log-out';
  import Menu from '@lucide/svelte/icons/menu';
  import Plus from '@lucide/svelte/icons/plus';
  import X from '@lucide/svelte/icons/x';

  import { get, logOut } from '../lib/api';
  import { forgetAll } from '../lib/history';
  import { node } from '../lib/node.svelte';
  import { t } from '../lib/texts';
  import type { MarketInfo } from '../lib/types';
  import { type PageName, menu, pages } from '../pages';
  import Amount from './Amount.svelte';

  let { page, open = $bindable() }: { page: PageName; open: boolean } = $props();
  let toggle: HTMLButtonElement;
  let isPrivate = $state(false);
  const isUp = $derived(node.status !== undefined);

  $effect(() => {
    if (isUp) void get<MarketInfo>('/v1/market').then((market) => (isPrivate = Boolean(market.private_market)), () => undefined);
  });

  const current = (link: PageName) => (page === link ? 'page' : pages[page].under === link ? 'true' : undefined);

  /** The focus would be lost with the link that has it. */
  function close(): void {
    if (!open) return;
    open = false;
    toggle.focus();
  }

  async function leave(): Promise<void> {
    await logOut();
    forgetAll();
    location.reload();
  }
</script>

<svelte:window onhashchange={close} onkeydown={(event) => event.key === 'Escape' && close()} />

<header>
  <a class="brand" href="#/overview" onclick={close}><img src="/icon.svg" alt="" width="28" height="28" />{t.name}</a>
  <a class="button primary" href="#/launch" onclick={close}><Plus />{t.pages.launch}</a>
  <button class="toggle" bind:this={toggle} aria-label={t.nav.menu} aria-expanded={open} aria-controls="menu" onclick={() => (open = !open)}>
    {#if open}<X />{:else}<Menu />{/if}
  </button>
  <div id="menu" class={{ open }}>
    <nav aria-label={t.nav.label}>
      {#each menu as { group, links }, at (at)}
        {#if group}<p id="group-{group}">{t.nav.groups[group]}</p>{/if}
        <ul aria-labelledby={group && `group-${group}`}>
          {#each links.filter(([link]) => isPrivate || !pages[link].isPrivate) as [link, Glyph] (link)}
            <li><a href="#/{link}" aria-current={current(link)} onclick={close}><Glyph />{t.pages[link]}</a></li>
          {/each}
        </ul>
      {/each}
    </nav>
    <div class="account">
      <p><small class="soft">{t.nav.available}</small><b><Amount base={node.wallet?.free} /></b></p>
      <button class="quiet small" aria-label={t.signOut} title={t.signOut} onclick={leave}><LogOut /></button>
    </div>
  </div>
</header>

<style>
  header {
    position: sticky;
    top: 0;
    display: flex;
    flex-direction: column;
    gap: var(--space-4);
    height: 100vh;
    padding: var(--space-5) var(--space-3) var(--space-3);
    border-right: 1px solid var(--line);
    background: var(--card);
    overflow-y: auto;
  }
  .brand {
    display: flex;
    align-items: center;
    gap: 0.6rem;
    padding: 0 var(--space-2);
    color: var(--text);
    font-size: 1.125rem;
    font-weight: 680;
    letter-spacing: -0.02em;
    text-decoration: none;
  }
  .primary {
    flex: none;
    min-height: 40px;
  }
  .toggle {
    display: none;
  }
  #menu {
    display: flex;
    flex: 1;
    flex-direction: column;
    justify-content: space-between;
    gap: var(--space-4);
  }
  nav p {
    margin: var(--space-4) 0 var(--space-1) var(--space-3);
    color: var(--soft);
    font-size: 0.6875rem;
    font-weight: 650;
    letter-spacing: 0.06em;
    text-transform: uppercase;
  }
  nav a {
    display: flex;
    align-items: center;
    gap: 0.7rem;
    min-height: 34px;
    padding: 0 var(--space-3);
    border-radius: var(--radius-sm);
    color: var(--text);
    font-weight: 500;
    text-decoration: none;
  }
  nav a:not([aria-current]) :global(svg) {
    color: var(--soft);
  }
  nav a:hover {
    background: var(--sunk);
  }
  nav a[aria-current] {
    background: var(--accent-ground);
    color: var(--accent);
    font-weight: 600;
  }
  .account {
    display: flex;
    align-items: center;
    justify-content: space-between;
    padding: var(--space-3) 0 0 var(--space-3);
    border-top: 1px solid var(--line);
  }
  .account p {
    display: grid;
  }
  .account button {
    font-size: var(--text-md);
  }
  @media (max-height: 800px) {
    nav p {
      margin-top: var(--space-2);
    }
    nav a {
      min-height: 29px;
    }
  }
  @media (max-width: 860px) {
    header {
      z-index: 5;
      flex-direction: row;
      align-items: center;
      gap: var(--space-2);
      height: var(--top-bar);
      padding: 0 var(--space-4);
      border-right: 0;
      border-bottom: 1px solid var(--line);
      overflow: visible;
    }
    .brand {
      margin-right: auto;
      padding: 0;
    }
    .toggle {
      display: inline-flex;
      width: 44px;
      min-height: 40px;
      padding: 0;
      font-size: var(--text-lg);
    }
    #menu {
      position: fixed;
      inset: var(--top-bar) 0 0;
      padding: var(--space-3);
      background: var(--card);
      overflow-y: auto;
      overscroll-behavior: contain;
    }
    #menu:not(.open) {
      display: none;
    }
    ul {
      display: grid;
      grid-template-columns: repeat(2, minmax(0, 1fr));
    }
    nav a {
      min-height: 46px;
      font-size: 0.9375rem;
    }
  }
</style>
