<script lang="ts">
  import { onMount, type Snippet as Content } from 'svelte'
  import type { Schemas } from '../api'
  import { ask, keepAsking, question } from '../ask'
  import Loading from '../Loading.svelte'
  import { person } from '../route.svelte'
  import { catalog } from '../rule/catalog.svelte'
  import { who } from '../who.svelte'
  import { clock, short } from '../words'
  import Account from './Account.svelte'
  import Key from './Key.svelte'
  import Recipes from './Recipes.svelte'
  import Snippet from './Snippet.svelte'

  /** Leads from an empty installation to a first audience. */

  const keyItem = 'usher:write-key' // a key is shown only once, so the tab keeps it across reloads
  const shownMax = 5

  let setup = $state.raw<{ available: boolean; gateway: string; local?: boolean }>()
  let key = $state(sessionStorage.getItem(keyItem) ?? '')
  let events = $state.raw<Schemas['JournalEvent'][]>([])
  const isEvent = ({ type }: { type: string }) => type !== 'traits' // syncs and uploads send only traits
  const arriving = $derived(events.length > 0 || catalog.seen.some(isEvent))

  $effect(() => sessionStorage.setItem(keyItem, key.startsWith('server_') ? '' : key))

  async function look(signal: AbortSignal) {
    setup ??= await ask<typeof setup>('console/setup', {}, signal)
    const latest = await question('events', {}, signal)
    events = latest.events.filter(isEvent).slice(-shownMax).reverse()
  }

  onMount(() => keepAsking(1000, look))
  onMount(() => keepAsking(2000, (signal) => catalog.look(signal)))
</script>

{#snippet step(title: string, done: boolean, content: Content)}
  <li class:done>
    <section class="card" aria-label={title}>
      <h2>
        {title}
        {#if done}<span class="tag">done</span>{/if}
      </h2>
      {@render content()}
    </section>
  </li>
{/snippet}

{#snippet account()}
  {#if who.name}
    <p class="quiet">You are signed in as {who.name}.</p>
  {:else if who.admin}
    <p class="quiet">This installation needs no account.</p>
  {:else if setup?.available}
    <Account />
  {:else if setup}
    <p>
      Write keys need an administrator. Run <code>usher accounts create NAME --admin</code> with an operator's NATS credentials,
      then sign in here.
    </p>
  {/if}
{/snippet}

{#snippet writeKey()}<Key bind:key />{/snippet}

{#snippet snippet()}{#if setup}<Snippet {key} gateway={setup.gateway} local={setup.local} />{:else}<Loading
    />{/if}{/snippet}

{#snippet arrival()}
  <p class="quiet" role="status">
    {arriving ? 'Events are arriving.' : 'Waiting for the first event. Open a page that has the snippet.'}
  </p>
  {#each events as e (`${e.partition} ${e.sequence}`)}
    <p class="event">
      <time class="mono quiet">{clock(e.at)}</time>
      <b class="one-line">{e.type === 'track' ? '' : e.type} {e.name}</b>
      <a href={person(e.key)}>{short(e.key, 16)}</a>
    </p>
  {/each}
  {#each catalog.rejected as { reason, detail } (reason)}<p role="alert">An event was rejected: {detail}</p>{/each}
{/snippet}

{#snippet recipes()}
  {#if events.length || catalog.seen.length}
    <Recipes />
  {:else}
    <p class="quiet">Recipes are filled with your own event names once events arrive.</p>
  {/if}
{/snippet}

<div class="start">
  <h1>Get started</h1>
  <ol>
    {@render step('Create the administrator account', who.name !== '' || who.admin, account)}
    {@render step('Create a write key', key !== '', writeKey)}
    {@render step('Add the snippet to your site', key !== '' && arriving, snippet)}
    {@render step('See the first event', arriving, arrival)}
    {@render step('Pick a recipe', false, recipes)}
  </ol>
</div>

<style>
  .start {
    max-width: 820px;
    margin: 0 auto;
  }
  h1 {
    margin: 6px 0 14px;
    font-size: 22px;
    font-weight: 620;
    line-height: 28px;
  }
  ol {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: 14px;
    counter-reset: step;
  }
  section {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: 10px;
    padding: 16px 20px;
  }
  h2 {
    display: flex;
    align-items: center;
    gap: 10px;
    font-size: 15px;
    font-weight: 620;
  }
  h2::before {
    display: grid;
    flex: none;
    width: 22px;
    height: 22px;
    place-items: center;
    border: 1.5px solid var(--edge);
    border-radius: 50%;
    font-size: 12px;
    line-height: 1;
    content: counter(step);
    counter-increment: step;
  }
  .done .tag {
    background: var(--in-soft);
    color: var(--ink);
  }
  .event {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr) auto;
    gap: 12px;
  }
  b {
    font-weight: 560;
  }
  section :global(form) {
    display: flex;
    flex-wrap: wrap;
    align-items: end;
    gap: 10px;
  }
  section :global(label) {
    display: grid;
    flex: 1 1 180px;
    grid-template-columns: minmax(0, 1fr);
    align-content: end;
    gap: 2px;
    font-weight: 560;
  }
  section :global(label.long) {
    max-width: 420px;
  }
  section :global(:is(input, select)) {
    height: 32px;
    border: 1px solid var(--edge);
    border-radius: 6px;
    padding: 0 8px;
    background: var(--page);
    font-weight: 400;
  }
  section :global([role='alert']) {
    color: var(--error);
    font-weight: 560;
    overflow-wrap: anywhere;
  }
</style>
