<script lang="ts">
  import Audience from './Audience.svelte'
  import { campaignKeys } from './campaign/state'
  import ChangeProgress from './ChangeProgress.svelte'
  import Events from './Events.svelte'
  import { search } from './find/search.svelte'
  import Installation from './Installation.svelte'
  import Lazy from './Lazy.svelte'
  import { live, type Row } from './live.svelte'
  import Now from './Now.svelte'
  import Person from './Person.svelte'
  import { audience, route } from './route.svelte'
  import SignIn from './SignIn.svelte'
  import { lazyViews } from './views'
  import { who } from './who.svelte'
  import { clock } from './words'

  const views = [
    ['now', 'Overview', '#/'],
    ['campaigns', 'Campaigns', '#/campaigns'],
    ['audiences', 'Audiences', '#/audiences'],
    ['people', 'Users', '#/people'],
    ['events', 'Events', '#/events'],
    ['sources', 'Sources', '#/sources'],
    ['destinations', 'Destinations', '#/destinations'],
    ['installation', 'Cluster', '#/installation'],
    ['settings', 'Settings', '#/settings'],
  ] as const
  const lazy = $derived(lazyViews.get(route.view))
  const section = $derived(route.view === 'edit' ? 'audiences' : (lazy?.under ?? route.view))
  const ofCampaign = $derived(['audiences', 'edit', 'lift'].includes(route.view) && campaignKeys.has(route.of))
  const at = $derived(ofCampaign ? 'campaigns' : section)
  const title = $derived(route.of && (route.view === 'audiences' || route.view === 'edit') ? live.nameOf(route.of) : (route.view === 'settings' ? '' : route.of) || (lazy?.title ?? views.find((v) => v[0] === at)?.[1] ?? ''))
  let wanted = $state('')
  let field = $state<HTMLInputElement>()

  async function find(event: SubmitEvent) {
    event.preventDefault()
    const text = wanted.trim()
    if (!text) return
    wanted = ''
    field?.blur()
    const called = (r: Row) => r.key === text || r.name.toLowerCase() === text.toLowerCase()
    const found = live.rows?.find(called) ?? (live.more ? (await live.find(text, 'size').catch(() => undefined))?.rows.find(called) : undefined)
    location.hash = found ? audience(found.key) : search(text)
  }

  /** Does what names the key as its own in aria-keyshortcuts. */
  function key(event: KeyboardEvent) {
    const on = event.target as HTMLElement
    if (event.ctrlKey || event.metaKey || event.altKey || on.isContentEditable || on.closest('input, textarea, select')) return
    if (event.key === ' ' && on.closest('button, a, summary')) return
    const does = document.querySelector<HTMLElement>(`[aria-keyshortcuts="${event.key === ' ' ? 'Space' : CSS.escape(event.key)}"]`)
    if (!does) return
    event.preventDefault()
    if (does instanceof HTMLInputElement) does.focus()
    else does.click()
  }
</script>

<svelte:head><title>{title ? `${title} · Usher` : 'Usher'}</title></svelte:head>
<svelte:window onkeydown={key} />

{#if who.inside === false}
<SignIn />
{:else}
<header>
  <a class="brand" href="#/" aria-label="Usher">
    <svg viewBox="0 0 20 18" aria-hidden="true"><path d="M0 3h18" /><path class="in" d="M5 9h13" /><path class="out" d="M0 9h2M9 15h6" /></svg>
    <b>Usher</b>
  </a>
  <nav aria-label="Views">
    {#each views as [view, name, href] (view)}
      <a {href} aria-current={at === view ? 'page' : undefined}>{name}</a>
    {/each}
  </nav>
  <form role="search" onsubmit={find}>
    <input bind:this={field} bind:value={wanted} type="search" list="audiences" aria-label="Search users and audiences" aria-keyshortcuts="/" placeholder="Search users and audiences" autocomplete="off" spellcheck="false" />
    <kbd aria-hidden="true">/</kbd>
    <datalist id="audiences">
      {#each (live.rows ?? []).slice(0, 100) as row (row.key)}<option value={row.name}></option>{/each}
    </datalist>
  </form>
  <p class="clock" class:lost={live.lost !== undefined}>
    {#if who.name}<button class="leave" onclick={() => who.leave()} title="Sign out">{who.name}<span class="unseen">: sign out</span></button>{/if}
    <i></i><span>{live.lost === undefined ? 'Live' : 'Disconnected'}</span> <time>{clock(live.now)}</time>
  </p>
</header>
{#if live.lost !== undefined}
  <p class="alert" role="status">Disconnected since {clock(live.lost)}. Reconnecting.</p>
{:else if live.trouble}
  <p class="alert" role="status">The cluster is not responding: {live.trouble}</p>
{:else if live.figures}
  <ChangeProgress change={live.figures.change} complete={live.figures.completeRevision ?? 0} />
{/if}
<main class:stale={live.lost !== undefined}>
  {#if route.view === 'people'}
    {#key route.of}<Person key={route.of} />{/key}
  {:else if route.view === 'edit'}
    {#key route.of}<Audience key={route.of} />{/key}
  {:else if route.view === 'events'}
    <Events />
  {:else if route.view === 'installation'}
    <Installation />
  {:else if lazy}
    {#key `${route.view}/${route.of}`}<Lazy load={lazy.load} props={{}} placeholder />{/key}
  {:else}
    <Now />
  {/if}
</main>
{/if}

<style>
  header {
    display: flex;
    align-items: center;
    gap: 28px;
    height: 48px;
    border-bottom: 1px solid var(--line);
    padding: 0 20px;
    background: var(--card);
  }
  .brand {
    display: flex;
    align-items: center;
    gap: 8px;
    font-size: 15px;
  }
  .brand b,
  nav a[aria-current] {
    font-weight: 620;
  }
  .brand svg {
    width: 20px;
    fill: none;
    stroke: var(--ink);
    stroke-width: 4;
  }
  .brand .in {
    stroke: var(--in-fill);
  }
  .brand .out {
    stroke: var(--edge);
  }
  nav {
    display: flex;
    gap: 4px;
  }
  nav a {
    border-bottom: 2px solid transparent;
    padding: 14px 10px 12px;
    color: var(--ink-2);
  }
  nav a[aria-current] {
    border-color: var(--ink);
    color: var(--ink);
  }
  nav a:hover {
    text-decoration: none;
    color: var(--ink);
  }
  form {
    position: relative;
    flex: 0 1 280px;
    margin-left: auto;
  }
  input {
    width: 100%;
    height: 30px;
    border: 1px solid var(--edge);
    border-radius: 6px;
    padding: 0 34px 0 10px;
    background: var(--page);
  }
  input::placeholder {
    color: var(--ink-3);
    opacity: 1;
  }
  kbd {
    position: absolute;
    top: 5px;
    right: 7px;
  }
  .clock {
    display: flex;
    align-items: center;
    gap: 7px;
    color: var(--ink-2);
    white-space: nowrap;
  }
  .leave {
    max-width: 160px;
    margin-right: 12px;
    border: 0;
    padding: 4px;
    background: none;
    color: inherit;
    overflow: hidden;
    text-overflow: ellipsis;
  }
  .leave:hover {
    color: var(--ink);
    text-decoration: underline;
    text-underline-offset: 3px;
  }
  .clock time {
    font: 12px 'Geist Mono', ui-monospace, monospace;
  }
  i {
    width: 7px;
    height: 7px;
    border-radius: 50%;
    background: var(--in-fill);
  }
  .lost i {
    border: 1.5px solid var(--attention);
    background: none;
  }
  .alert {
    padding: 8px 20px;
    background: var(--attention-soft);
    color: var(--attention);
    font-weight: 560;
    overflow-wrap: anywhere;
  }
  main {
    padding: 14px 20px 20px;
  }
  .stale :global(.trouble) {
    display: none; /* the line above says it */
  }
  .stale :global(.figure) {
    color: var(--ink-2);
  }
  @media (max-width: 1199px) {
    header {
      gap: 14px;
    }
    nav a {
      padding-inline: 6px;
    }
    .clock span {
      display: none;
    }
  }
  @media (max-width: 999px) {
    form,
    header kbd {
      display: none;
    }
    nav {
      gap: 0;
      overflow-x: auto;
    }
    .clock {
      margin-left: auto;
    }
  }
  @media (max-width: 699px) {
    nav {
      position: fixed;
      z-index: 2;
      inset: auto 0 0;
      border-top: 1px solid var(--line);
      background: var(--card);
    }
    nav a {
      flex: auto;
      border-top: 2px solid transparent;
      border-bottom: 0;
      padding: 14px 7px;
      font-size: 12px;
      text-align: center;
    }
    main {
      padding: 12px 16px 72px;
    }
    header {
      padding: 0 16px;
    }
  }
</style>
