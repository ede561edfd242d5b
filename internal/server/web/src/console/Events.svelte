<script lang="ts">
  import { onMount } from 'svelte'
  import { keepAsking, question } from './ask'
  import type { Catalog } from './catalog'
  import Curve from './Curve.svelte'
  import Empty from './Empty.svelte'
  import { live } from './live.svelte'
  import Loading from './Loading.svelte'
  import Named from './Named.svelte'
  import { nameOf, particulars, type Recorded, values } from './person'
  import { person, route } from './route.svelte'
  import { clock, count, number, roughly, short, unusable, when } from './words'

  /** What comes in: by name over the last hour, and as it comes. */

  const every = 1000
  const most = 100
  const seldom = 10_000 // the names, which change little

  let events = $state.raw<Recorded[]>()
  let next: number[] = []
  let asked = '' // for which text
  let text = $state('')
  let passed = $state(0)
  let opened = $state<string>()
  let trouble = $state('')

  const id = (e: Recorded) => `${e.partition}.${e.sequence}`

  let catalog = $state.raw<Catalog>()
  const about = $derived(catalog?.estimated ?? false)
  const called = (n: { type: string; name?: string; entity?: string }) => `${n.type} ${n.name ?? ''}${n.entity ?? ''}`
  const chosen = $derived(catalog?.events.find((n) => called(n) === route.query.get('name')) ?? catalog?.events[0])

  /** Of each name the properties, those first that tell most events apart. */
  const telling = $derived(new Map(catalog?.events.map((n) => [called(n), [...n.properties].sort((a, b) => b.distinct - a.distinct).map((p) => p.name)])))

  onMount(() => keepAsking(seldom, async (signal) => void (catalog = await question('catalog', {}, signal))))
  onMount(() =>
    keepAsking(every, async (signal) => {
      if (live.held) return
      const wanted = text.trim()
      const after = wanted === asked ? next : [] // others from the beginning
      try {
        const found = await question('events', { text: wanted, after }, signal)
        const fresh = [...found.events].reverse()
        events = after.length ? [...fresh, ...(events ?? [])].slice(0, most) : fresh
        ;[next, asked, passed, trouble] = [found.next, wanted, found.passed, '']
      } catch (error) {
        if (!signal.aborted) trouble = (error as Error).message
      }
    }),
  )
</script>

<h1 class="unseen">Events</h1>
{#if trouble}<p class="trouble" role="status">{trouble}</p>{/if}
{#if !catalog && !trouble}<Loading what="Reading the last hour's events" />{/if}
<div class="views" class:alone={!catalog?.events.length && !catalog?.rejected.length}>
{#if catalog?.events.length || catalog?.rejected.length}
  <section class="card names" aria-label="Event catalog">
    <h2>Events <span class="quiet">{about ? '≈ ' : ''}{number(catalog.messages)} in the last {roughly(catalog.to - catalog.from)}</span></h2>
    <ul>
      {#each catalog.events as n (called(n))}
        <li>
          <button aria-pressed={n === chosen} onclick={() => route.set('name', called(n))}>
            <span class="one-line" title={nameOf(n)}><b>{nameOf(n)}</b> {n.entity ?? (n.name && n.type !== 'track' ? n.type : '')}</span><span class="figure">{about ? '≈ ' : ''}{number(n.count)}</span><Curve values={n.curve} plain />
          </button>
        </li>
      {/each}
    </ul>
    {#if about}<p class="limit quiet">≈ marks estimates from {number(catalog.read)} events. Rare names may be missing.</p>{/if}
    {#if catalog.omitted}<p class="limit quiet">{count(catalog.omitted, 'more name')} not listed. Filter the live events to find one.</p>{/if}
    {#if catalog.rejected.length}
      <h2 class="unusable">Rejected events <span class="quiet">recent</span></h2>
      <ul>
        {#each catalog.rejected as r (r.reason)}
          <li class="rejected"><b>{unusable(r.reason)}</b><span class="figure">{number(r.count)}</span><p class="quiet">{when(r.at, live.now)} {r.detail}</p><code class="one-line" title={r.body}>{r.body}</code></li>
        {/each}
      </ul>
    {/if}
  </section>
  {#if chosen}{#key called(chosen)}<Named of={chosen} from={catalog.from} to={catalog.to} {about} />{/key}{/if}
{/if}
<section class="card tail" aria-label="Events">
  <h2 class="arriving">Live events <span class="quiet">{passed && !live.held ? `${number(passed)} more per second not shown` : ''}</span>
    <button aria-pressed={live.held} aria-keyshortcuts="Space" onclick={() => (live.held = !live.held)}>{live.held ? 'Resume' : 'Pause'} <kbd aria-hidden="true">space</kbd></button>
  </h2>
  <div class="choose">
    <input type="search" bind:value={text} placeholder="Event, user or value" aria-label="Filter by event name, user or value" aria-keyshortcuts="f" autocomplete="off" spellcheck="false" />
    <kbd aria-hidden="true">f</kbd>
  </div>
  {#if events?.length === 0 && !text.trim()}
    <Empty title="No events received yet." command={`usher publish u_42 '{"event": "Product Added", "userId": "u_42", "properties": {"price": 120}}'`}>Publish a test event from a terminal, or connect an event source.</Empty>
  {:else if events}
    <ul>
      {#each events as e (id(e))}
        <li>
          <div>
            <time>{clock(e.at)}</time>
            <button aria-expanded={opened === id(e)} onclick={() => (opened = opened === id(e) ? undefined : id(e))}>{nameOf(e)}</button>
            <span class="one-line quiet" title={particulars(e)}>{values(e, telling.get(called(e)))}</span>
            <a href={person(e.key)} title={e.key}>{short(e.key, 24)}</a>
          </div>
          {#if opened === id(e)}<pre>{JSON.stringify(e.body, null, 2)}</pre>{/if}
        </li>
      {:else}
        <li class="quiet none">No recent events match the filter.</li>
      {/each}
    </ul>
  {/if}
</section>
</div>

<style>
  .views {
    display: grid;
    grid-template-columns: minmax(250px, 5fr) minmax(0, 9fr) minmax(300px, 6fr);
    gap: 14px;
    align-items: start;
  }
  .views.alone {
    grid-template-columns: minmax(0, 1fr);
  }
  .views:has(> :nth-child(2):last-child) {
    grid-template-columns: minmax(250px, 5fr) minmax(0, 15fr); /* nothing could be used */
  }
  .names {
    padding-bottom: 6px;
  }
  h2 {
    padding: 12px 16px 8px;
    font-size: 13px;
    font-weight: 620;
  }
  h2 span {
    font-weight: 400;
    font-size: 12px;
  }
  .limit {
    border-top: 1px solid var(--line);
    padding: 8px 18px;
  }
  .unusable {
    border-top: 1px solid var(--line);
    color: var(--attention);
  }
  .names li {
    padding: 0;
  }
  .names button {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto 76px;
    gap: 10px;
    align-items: center;
    width: 100%;
    border-left: 3px solid transparent;
    padding: 2px 14px 2px 13px;
    font-weight: 400;
  }
  .names button:focus-visible {
    outline-offset: -3px;
  }
  .names button[aria-pressed='true'] {
    border-left-color: var(--ink);
    background: var(--sunk);
  }
  .names b {
    font-weight: 620;
  }
  .figure {
    font-variant-numeric: tabular-nums;
  }
  .rejected {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    gap: 0 10px;
  }
  .names .rejected {
    padding: 6px 16px;
  }
  .rejected p,
  .rejected code {
    grid-column: 1 / -1;
    font-size: 12px;
    line-height: 17px;
    overflow-wrap: anywhere;
  }
  .choose {
    position: relative;
    max-width: 420px;
    padding: 0 18px 10px;
  }
  .choose kbd {
    position: absolute;
    top: 6px;
    right: 25px;
  }
  .arriving {
    display: flex;
    align-items: center;
    gap: 8px;
    padding: 8px 18px;
  }
  .arriving button {
    margin-left: auto;
    border: 0;
    padding: 4px 0;
    background: none;
    color: var(--ink-2);
    font-weight: 560;
  }
  input {
    width: 100%;
    height: 32px;
    border: 1px solid var(--edge);
    border-radius: 6px;
    padding: 0 34px 0 10px;
    background: var(--page);
  }
  input::placeholder {
    color: var(--ink-3);
    opacity: 1;
  }
  li {
    border-top: 1px solid var(--line);
    padding: 4px 18px;
  }
  li div {
    display: grid;
    grid-template-columns: 58px minmax(0, auto) minmax(0, 1fr) auto;
    gap: 8px;
    align-items: center;
  }
  li button {
    border: 0;
    padding: 2px 0;
    background: none;
    font-weight: 620;
    text-align: left;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  time {
    color: var(--ink-2);
    font-variant-numeric: tabular-nums;
  }
  pre {
    margin: 4px 0 8px;
    border-radius: 6px;
    padding: 10px 12px;
    background: var(--sunk);
    overflow-x: auto;
  }
  .none {
    padding: 12px 18px;
  }
  .trouble {
    margin-bottom: 14px;
    border-radius: 8px;
    padding: 8px 14px;
    background: var(--attention-soft);
    color: var(--attention);
  }
  @media (max-width: 1099px) {
    .views {
      grid-template-columns: minmax(0, 1fr) minmax(0, 1fr);
    }
  }
  @media (max-width: 699px) {
    .views {
      grid-template-columns: minmax(0, 1fr);
    }
    kbd {
      display: none;
    }
  }
</style>
