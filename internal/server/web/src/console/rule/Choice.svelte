<script lang="ts">
  import { onMount, type Snippet } from 'svelte'
  import type { Property as Seen } from '../catalog'
  import { live } from '../live.svelte'
  import { nouns } from '../nouns'
  import { count } from '../words'
  import { byName, catalog, type Properties, rowFields } from './catalog.svelte'
  import Columns from './Columns.svelte'
  import { acceptsFilter, addFilter } from './comparison'
  import { viewedField, views } from './device'
  import type { Draft } from './draft.svelte'
  import FieldName from './FieldName.svelte'
  import Names from './Names.svelte'
  import Often from './Often.svelte'
  import { dropOf, setDrop } from './prices'
  import Property from './Property.svelte'
  import { aggregates, filterKey, keyIn, type Slot, users } from './sentence'
  import { periods } from './settings'
  import Sides from './Sides.svelte'
  import Span from './Span.svelte'
  import { isMapping, type Path, plain, rename as renamed, set } from './text'
  import Timing from './Timing.svelte'
  import Value from './Value.svelte'
  import { setWithWaits } from './waits'
  import Window from './Window.svelte'

  /** What can stand in the place of a word. Each choice is in the YAML at once. */
  let { draft, slot, done, children }: { draft: Draft; slot: Slot; done: (next?: string | true) => void; children?: Snippet } = $props()

  let of = $state<HTMLElement>()
  let shift = $state(0)

  const value = $derived(plain(draft.doc, [...slot.path, slot.key]))
  const written = $derived(plain(draft.doc, slot.path))
  const condition = $derived(isMapping(written) ? written : {})
  const titles: Record<string, string> = {
    names: 'Event name', count: 'Frequency', window: 'Time window', value: 'Filter', property: 'Property name',
    duration: 'Duration', group: 'Match type', audience: 'Audience', member: 'Membership', user: 'Known or anonymous', more: 'Options',
    factor: 'Quantity', aggregate: 'Calculation', period: 'Period', number: 'Number', field: 'Field name', hours: 'Hours', dates: 'Dates', view: 'Site or app',
    columns: 'Columns', drop: 'Price drop',
  }

  const ranges: Record<string, { label: string; min: number; max?: number; step: number }> = {
    percent: { label: 'Percent', min: 0.01, max: 99.99, step: 0.01 },
    keep: { label: 'Values', min: 1, max: 100, step: 1 },
    groups: { label: 'Values', min: 1, step: 1 },
    count: { label: 'Entries', min: 1, step: 1 },
  }

  function seenOf(c: Record<string, unknown>): Seen[] {
    const inner = c.of ?? c.absent
    if (isMapping(inner)) return seenOf(inner)
    for (const call of ['event', 'page', 'screen']) if (call in c) return catalog.pathsOf(call, [c[call]].flat()[0])
    return catalog.pathsOf('event', [inner].flat()[0])
  }

  const columns = $derived(catalog.models.find((m) => m.name === condition.model)?.properties ?? [])

  /** The properties that can be chosen here, with what was seen of them. */
  const properties = $derived.by((): Properties => {
    if ('model' in condition) return byName(columns)
    if ('changed' in condition) return catalog.traits
    if (!('trait' in condition)) return byName(seenOf(condition))
    return slot.filters === 'some' ? rowFields(catalog.traits, String(condition.trait)) : catalog.traits
  })

  let before = ''
  let after = ''

  /** Each delay replaces the one just typed, so that passing through “30 days” leaves no window of 60. */
  function put(path: Path, to: unknown) {
    draft.edit((t) => {
      if (path[0] !== 'hold_for' || t !== after) before = t
      after = setWithWaits(before, path, to)
      return after
    })
  }

  function choose(path: Path, to: unknown) {
    put(path, to)
    done(true)
  }

  function rename(word: string, from = slot.key, path = slot.path) {
    draft.edit((t) => renamed(t, path, from, word))
    done()
  }

  /** A cap has either a period or a sliding window. */
  function limit(key: string, to: string) {
    draft.edit((t) => set(renamed(t, slot.path, key === 'per' ? 'within' : 'per', key), [...slot.path, key], to))
    if (key === 'per') done()
  }

  /** Matches pages by their path, whatever their names are. */
  function beginWith(prefix: string) {
    draft.edit((t) => set(addFilter(set(t, [...slot.path, 'page'], '*'), slot.path, 'path'), [...slot.path, 'where', 'path'], { starts_with: prefix }))
    done(true)
  }

  function outside(e: MouseEvent) {
    if (of && !e.composedPath().includes(of) && !(e.target as HTMLElement).closest?.('.slot')) done()
  }

  onMount(() => {
    const box = of!.getBoundingClientRect()
    shift = Math.min(0, document.documentElement.clientWidth - 20 - box.right)
    const first = of!.querySelector<HTMLElement>(slot.kind === 'hours' ? 'select' : 'input') ?? of!.querySelector<HTMLElement>('button')
    first?.focus({ preventScroll: true })
  })
</script>

<svelte:window onpointerdown={outside} />

<div
  class="choice"
  role="dialog"
  aria-label={titles[slot.kind]}
  tabindex="-1"
  bind:this={of}
  style:margin-left="{shift}px"
  onkeydown={(e) => {
    if (e.key === 'Escape') {
      e.stopPropagation()
      done()
    }
  }}
>
  {#if children}
    {@render children()}
  {:else if slot.kind === 'names'}
    <Names {slot} {value} {choose} beginWith={slot.key === 'page' && acceptsFilter(condition) ? beginWith : undefined} where={['event', 'page', 'screen'].includes(slot.key) && acceptsFilter(condition) ? (name) => {
          draft.edit((t) => addFilter(t, slot.path, name))
          done(filterKey(name))
        } : undefined} />
  {:else if slot.kind === 'count'}
    {#if !('some' in condition || 'per' in condition)}<Sides {draft} path={slot.path} value={(c) => (c as Record<string, unknown> | undefined)?.count} times />{/if}
    <Often {value} put={(to) => put([...slot.path, 'count'], to)} {done} />
  {:else if slot.kind === 'window'}
    <Window path={[...slot.path, 'within']} {value} calendar={!('sequence' in condition)} personal={!draft.scope} {put} {choose} {done} />
  {:else if slot.kind === 'duration'}
    <Span label={slot.key === 'within' ? 'within' : 'for'} {value} put={(to) => put([...slot.path, slot.key], to)} {done} />
  {:else if slot.kind === 'value'}
    <Value {draft} {slot} {condition} {properties} {done} />
  {:else if slot.kind === 'property' || slot.kind === 'factor'}
    <Property scope={draft.scope} {slot} {condition} {properties} {choose} />
  {:else if slot.kind === 'hours' || slot.kind === 'dates'}
    <Timing {draft} {slot} {done} />
  {:else if slot.kind === 'view'}
    {#each Object.entries(views) as [type, text] (type)}
      <button class="option" aria-pressed={viewedField(condition)?.view === type} onclick={() => choose([...slot.path, 'of', 'type'], type)}>{text}</button>
    {/each}
  {:else if slot.kind === 'aggregate'}
    {#each Object.entries(aggregates) as [word, text] (word)}
      <button class="option" aria-pressed={word in condition} onclick={() => rename(word, keyIn(condition, aggregates))}>{text}</button>
    {/each}
  {:else if slot.kind === 'period'}
    {#each Object.entries(periods) as [word, text] (word)}
      <button class="option" aria-pressed={value === word} onclick={() => limit('per', word)}>{text}</button>
    {/each}
    <Span label="within" value={condition.within} put={(to) => limit('within', to)} {done} />
  {:else if slot.kind === 'number'}
    {@const { label, ...range } = ranges[slot.key]!}
    <form
      onsubmit={(e) => {
        e.preventDefault()
        done()
      }}
    >
      <label>{label} <input type="number" required {...range} {value} oninput={(e) => e.currentTarget.validity.valid && put([...slot.path, slot.key], e.currentTarget.valueAsNumber)} /></label>
      <button class="button">Done</button>
    </form>
  {:else if slot.kind === 'columns'}
    <Columns {columns} chosen={[value].flat().map(String)} put={(to) => put([...slot.path, 'columns'], to)} done={() => done(true)} />
  {:else if slot.kind === 'drop'}
    <form
      onsubmit={(e) => {
        e.preventDefault()
        done()
      }}
    >
      <label>Percent <input type="number" required min="1" max="99" value={dropOf(condition)} oninput={(e) => e.currentTarget.validity.valid && draft.edit((t) => setDrop(t, slot.path, e.currentTarget.valueAsNumber))} /></label>
      <button class="button">Done</button>
    </form>
  {:else if slot.kind === 'field'}
    <FieldName name={slot.text} taken={Object.keys(plain(draft.doc, ['carry']) as object).filter((name) => name !== slot.text)} actions={['Done']} submit={(name) => rename(name, slot.text, ['carry'])} />
  {:else if slot.kind === 'group'}
    {#each [['all', 'all of these'], ['any', 'any of these'], ['none', 'none of these']] as [word, text] (word)}
      <button class="option" aria-pressed={slot.key === word} onclick={() => rename(word!)}>{text}</button>
    {/each}
  {:else if slot.kind === 'user'}
    {#each Object.entries(users) as [word, text] (word)}
      <button class="option" aria-pressed={value === word} onclick={() => choose([...slot.path, 'user'], word)}>{text}</button>
    {/each}
    <p class="quiet">A person is known once Usher has received their user ID, for example at a sign-in.</p>
  {:else if slot.kind === 'member'}
    {#each [['member', 'are in'], ['not_member', 'are not in']] as [word, text] (word)}
      <button class="option" aria-pressed={(value ?? 'member') === word} onclick={() => choose([...slot.path, 'is'], word)}>{text}</button>
    {/each}
  {:else}
    <div class="long">
      {#each (live.rows ?? []).filter((r) => r.key !== draft.key && (r.is.scope ?? '') === draft.scope).slice(0, 200) as row (row.key)}
        <button class="option" aria-pressed={value === row.key} onclick={() => choose([...slot.path, 'audience'], row.key)}>{row.name}{#if row.size !== undefined} <span class="quiet">{count(row.size, 'member')}</span>{/if}</button>
      {:else}<p class="quiet">No other audiences of {nouns(draft.scope)} yet.</p>{/each}
    </div>
  {/if}
</div>

<style>
  .choice {
    position: absolute;
    z-index: 3;
    top: 100%;
    left: 0;
    width: max-content;
    min-width: 220px;
    max-width: min(620px, calc(100vw - 40px));
    margin-top: 4px;
    border: 1px solid var(--draft);
    border-radius: 8px;
    padding: 8px;
    background: var(--card);
    box-shadow: 0 8px 24px #0003;
    font-size: 13px;
    font-weight: 400;
    line-height: 20px;
  }
  .choice :global(form) {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 8px;
    padding: 4px;
  }
  .choice :global(input),
  .choice :global(select) {
    height: 32px;
    border: 1px solid var(--edge);
    border-radius: 6px;
    padding: 0 8px;
    background: var(--page);
    color: inherit;
    font: inherit;
  }
  .choice :global(.option) {
    display: flex;
    justify-content: space-between;
    gap: 16px;
    width: 100%;
    min-height: 32px;
    align-items: center;
    border: 0;
    border-radius: 6px;
    padding: 0 10px;
    background: none;
    font-weight: 560;
    text-align: left;
  }
  .choice :global(.option:hover) {
    background: var(--sunk);
  }
  .choice :global(.option[aria-pressed='true']) {
    background: var(--draft-soft);
    color: var(--draft);
  }
  .long {
    max-height: 320px;
    overflow-y: auto;
  }
</style>
