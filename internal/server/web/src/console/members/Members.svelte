<script lang="ts">
  import { onMount } from 'svelte'
  import type { Schemas } from '../api'
  import { keepAsking, question } from '../ask'
  import Lazy from '../Lazy.svelte'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { counted } from '../nouns'
  import { person } from '../route.svelte'
  import { number, short, span, when } from '../words'
  import Traits from './Traits.svelte'

  /** An audience's members, a page at a time. `trouble` receives the error of the last read. */
  let { key, trouble = $bindable('') }: { key: string; trouble?: string } = $props()

  type Page = Schemas['MembersPage']

  const every = 2000
  const limit = 20
  const atOnce = 4 // people who are asked about at a time
  const fresh = 10_000 // for so long it is not asked again when somebody leaves

  const row = $derived(live.row(key))
  let page = $state.raw<Page>()
  let before = $state.raw<string[]>([]) // where the pages before this one began
  let after = $state('')
  let traits = $state<string[]>([]) // the chosen ones
  let values = $state.raw<Record<string, string[]>>({}) // by member
  let ends = $state.raw(new Map<string, { at?: number; asked: number }>()) // when time alone ends it

  async function read(signal?: AbortSignal) {
    try {
      const from = after
      const found = (await question('members', { audience: key, shadows: true, after: from, limit }, signal)) as Page
      if (from === after) [page, trouble] = [found, '']
      await foresee(found.members, signal)
    } catch (error) {
      if (!signal?.aborted) trouble = (error as Error).message
    }
  }

  onMount(() => (key ? keepAsking(every, read) : undefined))

  /** Asks when time alone ends the membership of each who is shown. */
  async function foresee(members: Page['members'], signal?: AbortSignal) {
    const known = new Map(members.flatMap((m) => (ends.has(m.key) ? [[m.key, ends.get(m.key)!] as const] : [])))
    const now = Date.now()
    const due = members.filter((m) => now - (known.get(m.key)?.asked ?? 0) > fresh)
    const next = async (): Promise<void> => {
      const m = due.shift()
      if (!m || signal?.aborted) return
      const why = await question('explain', { key: m.key, audience: key, ahead: true }, signal)
      known.set(m.key, { at: why.ahead?.find((a) => a.audience === key && a.type === 'exited')?.at, asked: now })
      return next()
    }
    await Promise.all(Array.from({ length: atOnce }, next))
    ends = known
  }

  function turn(to: string, back: string[]) {
    ;[after, before] = [to, back]
    void read()
  }
</script>

{#if page}
  <section class="card" aria-label="Members">
    <h2>Members <span class="quiet">{counted(page.count, row?.is.scope)}{row?.status === 'shadow' ? ', in shadow mode' : ''}{page.members.some((m) => ends.get(m.key)?.at) ? '; exit times assume no further events' : ''}</span></h2>
    <Lazy load={() => import('./Actions.svelte')} props={{ audience: key, members: page.members }} />
    <Traits audience={key} members={page.members} bind:chosen={traits} bind:values />
    <ul>
      {#each page.members as m (m.key)}
        {@const end = ends.get(m.key)?.at}
        <li>
          <a class="one-line" href={person(m.key, key)} title={m.key}>{short(m.key, 60)}</a>
          <time class="quiet" title="Entry time">{when(Date.parse(m.since), live.now)}</time>
          <span class="end">{#if end}<svg viewBox="0 0 12 12" aria-hidden="true"><circle cx="6" cy="6" r="5" /><path d="M6 3v3l2 1.5" /></svg>exits in {span(end - live.now)}{:else if ends.has(m.key)}no scheduled exit{/if}</span>
          {#if traits.length}<dl>{#each traits as name, i (name)}<div><dt class="quiet">{name}</dt><dd class="one-line">{values[m.key]?.[i] ?? '…'}</dd></div>{/each}</dl>{/if}
        </li>
      {:else}
        <li class="quiet">No members. This list updates when one enters.</li>
      {/each}
    </ul>
    {#if page.next || before.length}
      <p class="pages">
        <button class="button" disabled={before.length === 0} onclick={() => turn(before.at(-1)!, before.slice(0, -1))}>Previous</button>
        <span class="quiet">{number(before.length * limit + 1)} to {number(before.length * limit + page.members.length)}, sorted by ID</span>
        <button class="button" disabled={!page.next} onclick={() => turn(page!.next!, [...before, after])}>Next</button>
      </p>
    {/if}
  </section>
{:else if key && !trouble}
  <div class="card"><Loading what="Loading the members" /></div>
{/if}

<style>
  h2 {
    padding: 12px 18px 8px;
    font-size: 13px;
    font-weight: 620;
  }
  h2 span {
    margin-left: 6px;
    font-weight: 400;
  }
  li {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto 142px;
    gap: 0 12px;
    border-top: 1px solid var(--line);
    padding: 6px 18px;
    font-variant-numeric: tabular-nums;
  }
  li a {
    font-weight: 560;
  }
  dl {
    display: flex;
    flex-wrap: wrap;
    grid-column: 1 / -1;
    gap: 0 18px;
  }
  dl div {
    display: flex;
    gap: 6px;
    min-width: 0;
  }
  li.quiet {
    display: block;
  }
  .end {
    white-space: nowrap;
  }
  .end svg {
    width: 11px;
    margin-right: 5px;
    vertical-align: -1px;
    fill: none;
    stroke: currentColor;
    stroke-width: 1.4;
  }
  .pages {
    display: flex;
    align-items: center;
    justify-content: space-between;
    border-top: 1px solid var(--line);
    padding: 8px 18px;
  }
  .button:disabled {
    border-color: var(--line);
    color: var(--ink-3);
    cursor: default;
  }
  @media (max-width: 699px) {
    li {
      grid-template-columns: minmax(0, 1fr) auto;
    }
    li > .quiet {
      display: none;
    }
  }
</style>
