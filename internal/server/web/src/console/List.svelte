<script lang="ts">
  import { tick, untrack } from 'svelte'
  import { MediaQuery } from 'svelte/reactivity'
  import { keepAsking } from './ask'
  import { followFunnels } from './campaign/funnels.svelte'
  import { campaignKeys, listDestinations, messagesByAudience, stateOf, stateOfDates } from './campaign/state'
  import StateTag from './campaign/StateTag.svelte'
  import Curve from './Curve.svelte'
  import { live, type Row } from './live.svelte'
  import { Polled } from './manage/request.svelte'
  import Moves from './Moves.svelte'
  import { audience } from './route.svelte'
  import { count, number, roughly, when } from './words'

  /** All audiences with their sizes. Of very many only the rows in sight are there. */
  let { results = false }: { results?: boolean } = $props() // adds Delivered and Converted

  const plain = 100 // with more audiences than that, rows are short and have no curves
  const spare = 10 // rows that are there above and below those in sight
  const rest = 150 // ms without a key before the node is asked
  const every = 2000

  const orders = { size: 'Largest first', moves: 'Most transitions first', name: 'By name' }
  type Sort = 'all' | Row['status']
  let only = $state<Sort>('all')
  let filter = $state('')
  let by = $state<keyof typeof orders>('size')
  let touched = $state(false) // the pointer or the focus is on the list: nothing moves under it
  let withCampaigns = $state(false)

  // Campaigns have their own list, but a search by name finds their audiences too.
  const hidesCampaigns = $derived(!withCampaigns && !filter.trim())
  const isListed = (r: Row): boolean => !hidesCampaigns || !campaignKeys.has(r.key)
  const rows = $derived((live.rows ?? []).filter(isListed))
  const total = $derived(live.all - (live.rows?.length ?? 0) + rows.length)
  const destinations = new Polled(5000, listDestinations)
  const campaigns = $derived(messagesByAudience(destinations.value))
  const halted = $derived([...campaigns.values()].map(stateOf).filter((state) => state.meaning && !state.holding).length)
  const statusOf = (r: Row): Row['status'] => (campaigns.has(r.key) && stateOf(campaigns.get(r.key)!).paused ? 'paused' : r.is.status)
  const tabs = $derived(
    (['all', 'active', 'shadow', 'paused'] as const)
      .map((s) => [s, s === 'all' ? total : rows.filter((r) => statusOf(r) === s).length] as const)
      .filter(([s, n]) => s === 'all' || n > 0),
  )
  const text = $derived(filter.trim().toLowerCase())
  const asked = $derived(live.more && (text || by !== 'size') ? `${by} ${text}` : '')
  /** What the node found, where the browser has not all audiences. */
  let found = $state.raw<{ of: string; all: number; rows: Row[] }>()
  const elsewhere = $derived(asked && found?.of === asked ? found : undefined)
  const wanted = $derived((elsewhere?.rows.filter(isListed) ?? rows).filter((r) => (only === 'all' || statusOf(r) === only) && (!text || r.words.includes(text))))

  $effect(() => {
    const [of, find, first] = [asked, text, by]
    if (!of) return
    let stop = () => {}
    const timer = setTimeout(() => {
      stop = keepAsking(every, async (signal) => {
        const there = await live.find(find, first, signal)
        found = { of, ...there }
      })
    }, rest)
    return () => {
      clearTimeout(timer)
      stop()
    }
  })
  let order: Row[] = []
  const sorted = $derived.by(() => {
    void live.turn // sizes have changed
    if (by === 'name') return wanted // as they are in rows
    const now = new Set(wanted)
    if (touched && order.length === now.size && order.every((r) => now.has(r))) return order
    const last = { active: 0, shadow: -1, paused: -2 } // and those that are equal as in rows, by name
    const ranked = wanted.map((row) => ({ row, rank: by === 'moves' ? row.moved : row.is.status === 'active' ? row.members : last[row.is.status] }))
    order = ranked.sort((a, b) => b.rank - a.rank).map((r) => r.row)
    return order
  })
  const dense = $derived(rows.length > plain)
  const back = $derived(live.looks.length > 1 ? live.looks.at(-1)! - live.looks[0]! : 0)

  const narrow = new MediaQuery('max-width: 699px')
  const tall = $derived(narrow.current ? 52 : 32) // px of a short row, as the styles have it
  let box = $state<HTMLElement>()
  let room = $state(0) // px of the box
  let top = $state(0) // px that are scrolled
  let here = $state(false) // the focus is on a row
  let at = $state(0) // the row where the keyboard is, or was

  const least = $derived(Math.max(0, Math.min(top, sorted.length * tall - room)) / tall) // the first in sight
  const first = $derived(Math.max(0, (Math.floor(least / spare) - 1) * spare))
  const most = $derived((Math.ceil(room / tall / spare) + 3) * spare) // that are there at a time
  const end = $derived(Math.min(sorted.length, first + most))
  const stop = $derived(here || (at >= first && at < end) ? at : Math.ceil(least)) // where the tab key goes
  /** Rows that are there, each with how many above it are not: those in sight, and the one that has the focus. */
  const drawn = $derived.by(() => {
    if (!dense) return sorted.map((row, i) => ({ row, i, above: 0 }))
    const places = Array.from({ length: end - first }, (_, i) => first + i)
    if (here && at < first) places.unshift(at)
    else if (here && at >= end && at < sorted.length) places.push(at)
    return places.map((i, n) => ({ row: sorted[i]!, i, above: n ? i - places[n - 1]! - 1 : i }))
  })
  /** An element is used again for another row, since to take one away is slow; but not that which has the focus. */
  const slot = (i: number) => (here && i !== at && i % most === at % most ? most : i % most)
  const below = $derived(dense ? sorted.length - 1 - (drawn.at(-1)?.i ?? -1) : 0)
  const funnels = untrack(() => results) ? followFunnels(() => drawn.map((d) => d.row), destinations) : undefined

  function rewind() {
    if (box && top) box.scrollTop = top = 0
    at = 0
  }

  function enter(event: FocusEvent) {
    touched = true
    const row = (event.target as HTMLElement).closest('tr')?.ariaRowIndex
    if (row) [here, at] = [true, Number(row) - 2]
  }

  /** Goes from row to row where there are too many for the tab key. */
  async function key(event: KeyboardEvent) {
    if (!dense || event.ctrlKey || event.metaKey || event.altKey) return
    const page = Math.max(1, Math.floor(room / tall) - 2)
    const to = { ArrowDown: at + 1, ArrowUp: at - 1, PageDown: at + page, PageUp: at - page, Home: 0, End: Infinity }[event.key]
    if (to === undefined || !box) return
    event.preventDefault()
    at = Math.max(0, Math.min(to, sorted.length - 1))
    const head = box.querySelector('thead')!.offsetHeight
    box.scrollTop = top = Math.max(Math.min(box.scrollTop, at * tall), head + (at + 1) * tall - room)
    await tick()
    box.querySelector<HTMLElement>(`[aria-rowindex="${at + 2}"] a`)?.focus({ preventScroll: true })
  }
</script>

<div class="choose">
  {#if tabs.length > 2}
    <div class="tabs" role="group" aria-label="Filter by status">
      {#each tabs as [sort, n] (sort)}
        <button aria-pressed={only === sort} onclick={() => ((only = sort), rewind())}>{sort[0]!.toUpperCase() + sort.slice(1)} {number(n)}</button>
      {/each}
    </div>
  {/if}
  {#if live.all > 10}
    <input type="search" bind:value={filter} oninput={rewind} placeholder="Filter by name" aria-label="Filter audiences by name" aria-keyshortcuts="f" autocomplete="off" spellcheck="false" />
  {/if}
  <select bind:value={by} onchange={rewind} aria-label="Sort order">
    {#each Object.entries(orders) as [first, words] (first)}<option value={first}>{words}</option>{/each}
  </select>
  {#if text || live.more}
    <span class="quiet" role="status">{text ? `${number(elsewhere && only === 'all' ? elsewhere.all : wanted.length)} of ${number(live.all)}` : `${number(sorted.length)} of ${number(live.all)}`}</span>
  {/if}
  <a class="button upload" href="#/upload">Upload a list</a>
  <a class="button" href="#/attributes">Attributes</a>
  <a class="button" href="#/launch">Launch a campaign</a>
  <a class="button new" href="#/edit" aria-keyshortcuts="n">New audience <kbd aria-hidden="true">n</kbd></a>
</div>
<div class="box" class:dense hidden={!rows.length} bind:this={box} bind:clientHeight={room} onscroll={() => (top = box!.scrollTop)}>
  <!-- svelte-ignore a11y_no_noninteractive_element_interactions (the links in it are what has the keys) -->
  <table aria-rowcount={dense ? sorted.length + 1 : undefined} onpointerenter={() => (touched = true)} onpointerleave={() => (touched = false)} onfocusin={enter} onfocusout={() => (touched = here = false)} onkeydown={key}>
    {#if dense}<caption class="unseen">Use the arrow keys to move between rows.</caption>{/if}
    <thead>
      <tr aria-rowindex={dense ? 1 : undefined}>
        <th scope="col">Audience</th>
        <th scope="col" class="n">Members</th>
        {#if funnels}<th scope="col" class="n result">Delivered</th><th scope="col" class="n result">Converted</th>{/if}
        {#if !dense}
          <th scope="col" class="curve">Last {roughly(Math.max(back, 1000))}</th>
          <th scope="col" class="moves">Entries and exits</th>
        {/if}
        <th scope="col" class="n recent">Last {roughly(live.figures?.recent ?? 0)}</th>
      </tr>
    </thead>
    <tbody>
      {#each drawn as { row, i, above } (dense ? slot(i) : row.key)}
        {#if above}<tr class="gap" aria-hidden="true" style:height="{above * tall}px"><td></td></tr>{/if}
        <tr data-audience={row.key} class:paused={row.status === 'paused'} aria-rowindex={dense ? i + 2 : undefined}>
          <th scope="row" class:campaign={campaigns.has(row.key)}>
            <a href={audience(row.key)} title={row.name} tabindex={dense && i !== stop ? -1 : undefined}>{row.name}</a>
            {#if campaigns.has(row.key)}<StateTag of={stateOf(campaigns.get(row.key)!)} />
            {:else if row.status !== 'active'}<span class="tag {row.status}">{row.status}</span>
            {:else if stateOfDates(row.key)}<StateTag of={stateOfDates(row.key)!} />{/if}
            {#if row.is.scope}<span class="tag" title="Its members are entities, not users">per {row.is.scope}</span>{/if}
            {#if !dense}<p class="one-line quiet" title={row.about}>{row.about}</p>{/if}
          </th>
          <td class="n size figure">{#if row.status === 'paused'}–{:else if row.size === undefined}<i class="grey"></i>{:else}{number(row.size)}{/if}</td>
          {#if funnels}
            {@const read = funnels.listed.get(row.key)}
            {#each ['delivered', 'converted'] as const as stage (stage)}
              <td class="n result" title={read && (read.report ? `As of ${when(Date.parse(read.report.to))}` : 'Open the audience to see why')}>
                {#if !funnels.sends(row)}–
                {:else if !read}<i class="grey"></i>
                {:else if !read.report}unknown
                {:else if stage === 'converted' && !read.report.lift?.goal}<span class="quiet">no goal</span>
                {:else}{number(read.report.overall[stage])}{/if}
              </td>
            {/each}
          {/if}
          {#if !dense}
            <td class="curve">{#if row.status === 'paused'}<span class="quiet">no members while paused</span>{:else if row.curve}<Curve values={row.curve.size} draft={row.status === 'shadow'} />{/if}</td>
            <td class="moves">{#if row.curve && row.status !== 'paused'}<Moves curve={row.curve} draft={row.status === 'shadow'} />{/if}</td>
          {/if}
          <td class="n recent"><span><span class="unseen">entered </span>+{number(row.entered)}</span><span class="quiet"><span class="unseen">, exited </span>−{number(row.exited)}</span></td>
        </tr>
      {/each}
      {#if below > 0}<tr class="gap" aria-hidden="true" style:height="{below * tall}px"><td></td></tr>{/if}
    </tbody>
  </table>
</div>
{#if wanted.length === 0 && text}<p class="none quiet">No audiences match “{filter.trim()}”.</p>{/if}
{#if hidesCampaigns && campaignKeys.size}
  <p class="none campaigns quiet">
    <span>Not shown: the audiences of <a href="#/campaigns">{count(campaignKeys.size, 'campaign')}</a>.</span>
    {#if halted}<span class="tag">{number(halted)} not running</span>{/if}
    <button class="button" onclick={() => (withCampaigns = true)}>Show them</button>
  </p>
{/if}

<style>
  .choose {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 8px 16px;
    padding: 8px 18px 4px;
  }
  .tabs {
    display: flex;
    border: 1px solid var(--edge);
    border-radius: 6px;
    overflow: hidden;
  }
  .tabs button {
    border: 0;
    border-left: 1px solid var(--line);
    padding: 4px 12px;
    background: none;
    color: var(--ink-2);
  }
  .tabs button:first-child {
    border: 0;
  }
  .tabs button:focus-visible {
    outline-offset: -3px;
  }
  .tabs button[aria-pressed='true'] {
    background: var(--sunk);
    color: var(--ink);
    font-weight: 620;
  }
  input {
    width: 260px;
    height: 30px;
    border: 1px solid var(--edge);
    border-radius: 6px;
    padding: 0 10px;
    background: var(--page);
  }
  input::placeholder {
    color: var(--ink-3);
    opacity: 1;
  }
  .upload {
    margin-left: auto;
  }
  .new {
    background: var(--ink);
    color: var(--card);
  }
  select {
    field-sizing: content;
    height: 30px;
    border: 0;
    padding: 0;
    background: none;
    color: var(--ink-2);
  }
  kbd {
    margin-right: -4px;
    border-color: var(--ink-2);
    color: inherit;
  }
  .box {
    position: relative;
    overflow: hidden;
  }
  .box.dense {
    max-height: max(360px, 100vh - 214px);
    overflow-y: auto;
    overflow-anchor: none; /* the gaps are as tall as what they stand for */
  }
  table {
    width: calc(100% - 36px);
    margin: 0 18px;
    border-collapse: collapse;
    table-layout: fixed;
    font-variant-numeric: tabular-nums;
  }
  th {
    padding: 0;
    font-weight: 400;
    text-align: left;
  }
  thead th {
    padding: 6px 0;
    color: var(--ink-2);
    font-size: 12px;
  }
  tbody tr {
    border-top: 1px solid var(--line);
  }
  tbody th {
    height: 54px;
    padding-right: 12px;
  }
  tbody a {
    font-weight: 620;
  }
  th p {
    font-size: 12px;
    line-height: 16px;
  }
  .paused a {
    color: var(--ink-2);
  }
  td {
    padding: 0;
  }
  .n {
    width: 84px;
    text-align: right;
  }
  .size {
    font-variant-numeric: normal;
    font-size: 20px;
    font-weight: 560;
  }
  .curve {
    width: 226px;
    padding-left: 26px;
  }
  .moves {
    width: 156px;
    padding-left: 36px;
  }
  .recent {
    font-size: 12px;
    line-height: 16px;
  }
  .recent > span {
    display: block;
  }
  .dense thead th {
    position: sticky;
    z-index: 1;
    top: 0;
    background: var(--card);
    box-shadow: 0 1px var(--line);
  }
  tr.gap {
    border: 0;
  }
  .dense tbody th {
    height: 32px;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  .dense tbody a {
    font-weight: 400;
  }
  .dense .size {
    font-variant-numeric: tabular-nums;
    font-size: 13px;
    font-weight: 620;
  }
  .dense .recent {
    width: 120px;
  }
  .dense .recent > span {
    display: inline;
    margin-left: 6px;
  }
  .grey {
    display: inline-block;
    width: 40px;
    height: 14px;
    border-radius: 3px;
    background: var(--sunk);
  }
  .none {
    padding: 12px 18px 16px;
  }
  .campaigns {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 8px 12px;
  }
  .campaigns .tag {
    background: var(--attention-soft);
    color: var(--attention);
  }
  .campaigns a {
    text-decoration: underline;
    text-underline-offset: 3px;
  }
  @media (max-width: 1399px) {
    .curve {
      width: 170px;
      padding-left: 20px;
    }
    .moves {
      width: 140px;
      padding-left: 20px;
    }
  }
  @media (max-width: 1199px) {
    .moves {
      display: none;
    }
  }
  @media (max-width: 699px) {
    .new kbd {
      display: none;
    }
    .box.dense {
      max-height: 70vh;
    }
    table {
      width: calc(100% - 28px);
      margin: 0 14px;
    }
    thead,
    th p,
    .result,
    .moves {
      display: none;
    }
    tbody tr {
      display: grid;
      grid-template: auto auto / minmax(0, 1fr) 76px auto;
      column-gap: 10px;
      padding: 8px 0;
    }
    .dense tbody tr {
      height: 52px;
    }
    tbody tr.gap {
      display: block;
      height: auto;
      padding: 0;
    }
    tbody th,
    .dense tbody th {
      height: auto;
      padding: 0;
      overflow: hidden;
      text-overflow: ellipsis;
      white-space: nowrap;
    }
    .box:not(.dense) th.campaign {
      white-space: normal;
    }
    .size {
      grid-area: 1 / 3 / 3 / 4;
      width: auto;
      min-width: 40px;
      align-self: center;
    }
    .curve {
      grid-area: 1 / 2 / 3 / 3;
      width: 76px;
      padding: 0;
      align-self: center;
      overflow: hidden;
    }
    .recent,
    .dense .recent {
      grid-area: 2 / 1;
      width: auto;
      text-align: left;
    }
    .recent > span,
    .dense .recent > span {
      display: inline;
      margin: 0 6px 0 0;
    }
    input {
      width: 100%;
      height: 36px;
    }
  }
</style>
