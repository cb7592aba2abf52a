<script lang="ts">
  import { logIn, logOut } from './lib/api';
  import { node } from './lib/node.svelte';
  import { route } from './lib/route.svelte';
  import { t } from './lib/texts';
  import { type PageName, menu, pages, placeOf } from './pages';
  import Locked from './pages/Locked.svelte';

  const page = $derived(Object.hasOwn(pages, route.page) ? (route.page as PageName) : 'overview');
  const Page = $derived(pages[page].show);
  let badLink = $state('');

  $effect(() => {
    document.title = `${t.pages[page]} · ${t.name}`;
  });

  // A link's key is used at once, and leaves the address bar and the history.
  async function enter(key: string) {
    route.replace('overview');
    try {
      await logIn(key);
      badLink = '';
    } catch (error) {
      badLink = (error as Error).message;
    }
  }
  void (route.page === 'login' ? enter(route.id) : Promise.resolve()).then(() => node.run());
  // A link that is opened in this tab later.
  $effect(() => {
    if (route.page === 'login') void enter(route.id);
  });

  async function leave() {
    await logOut();
    location.reload();
  }
</script>

<a class="skip" href="#page" onclick={(event) => (event.preventDefault(), document.getElementById('page')?.focus())}>
  {t.skip}
</a>

{#if node.link === 'locked'}
  <Locked {badLink} />
{:else}
  <div class="shell">
    <header>
      <a class="brand" href="#/overview" aria-label={t.name}><img src="/icon.svg" alt="" width="28" height="28" /><b>{t.name}</b></a>
      <nav aria-label={t.name}>
        {#each menu as link (link)}
          <a href="#/{link}" aria-current={page === link ? 'page' : placeOf(page) === link ? 'true' : undefined}>{t.pages[link]}</a>
        {/each}
      </nav>
      <button class="small out" onclick={leave}>{t.signOut}</button>
    </header>
    <main id="page" tabindex="-1">
      <div role="status">
        {#if node.link === 'down'}
          <div class="notice bad"><p>{t.link.down} {node.reason}</p></div>
        {:else if node.link === 'waiting'}
          <div class="notice"><p>{t.link.waiting} {node.reason}</p></div>
        {:else if node.trouble}
          <div class="notice"><p>{node.trouble}</p></div>
        {/if}
      </div>
      {#if node.status}
        <!-- Nothing of one machine's page stays on the next one's. -->
        {#key route.id}<Page />{/key}
      {:else if node.link === 'starting'}
        <p class="soft">{t.link.starting}</p>
      {/if}
    </main>
  </div>
{/if}

<style>
  .skip {
    position: absolute;
    left: -100vw;
  }
  .skip:focus {
    left: 1rem;
    top: 1rem;
    z-index: 3;
    padding: 0.5rem 1rem;
    background: var(--card);
  }
  .shell {
    display: grid;
    grid-template-columns: 13.5rem minmax(0, 1fr);
    max-width: 82rem;
    margin: 0 auto;
    min-height: 100vh;
  }
  header {
    position: sticky;
    top: 0;
    height: 100vh;
    display: flex;
    flex-direction: column;
    gap: 1.4rem;
    padding: 1.6rem 0.9rem;
  }
  .brand {
    display: flex;
    align-items: center;
    gap: 0.6rem;
    padding: 0 0.6rem;
    font-size: 1.15rem;
    color: var(--text);
    text-decoration: none;
  }
  nav {
    display: grid;
    gap: 0.2rem;
  }
  nav a {
    padding: 0.5rem 0.75rem;
    border-radius: 10px;
    color: var(--soft);
    font-weight: 550;
    text-decoration: none;
  }
  nav a:hover {
    background: var(--sunk);
  }
  nav a[aria-current] {
    background: light-dark(#e6ebfb, #1f2a45);
    color: var(--accent);
  }
  .out {
    margin-top: auto;
    align-self: start;
    border-color: transparent;
    background: none;
    color: var(--soft);
  }
  main {
    padding: 1.8rem 1.5rem 4rem;
    outline: none;
  }
  .notice {
    margin-bottom: 1rem;
  }
  @media (max-width: 780px) {
    .shell {
      display: block;
    }
    header {
      position: static;
      height: auto;
      flex-direction: row;
      justify-content: space-between;
      padding: 0.9rem 1rem 0;
    }
    .out {
      margin: 0;
    }
    nav {
      position: fixed;
      inset: auto 0 0;
      z-index: 2;
      grid-auto-flow: column;
      grid-auto-columns: minmax(max-content, 1fr);
      overflow-x: auto;
      padding: 0.35rem 0.4rem calc(0.35rem + env(safe-area-inset-bottom));
      border-top: 1px solid var(--line);
      background: var(--card);
      font-size: 0.85rem;
      text-align: center;
    }
    nav a {
      padding: 0.6rem 0.7rem;
    }
    main {
      padding: 1rem 1rem 6rem;
    }
  }
</style>
