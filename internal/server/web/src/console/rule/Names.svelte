<script lang="ts">
  import Curve from '../Curve.svelte'
  import { number } from '../words'
  import { catalog, values } from './catalog.svelte'
  import type { Slot } from './sentence'
  import type { Path } from './text'

  /** Events by name: those that came in lately, the most frequent first. Others can be typed. */
  let { slot, value, choose, where, beginWith }: { beginWith?: (prefix: string) => void; slot: Slot; value: unknown; choose: (path: Path, to: unknown) => void; where?: (property: string) => void } = $props()

  const most = 50

  // Where the language has a mapping, its name is what is chosen.
  const inner = $derived(value && typeof value === 'object' && !Array.isArray(value) ? (value as Record<string, unknown>) : undefined)
  const call = $derived(inner ? (Object.keys(inner).find((k) => ['event', 'page', 'screen', 'type'].includes(k)) ?? 'event') : ['page', 'screen', 'type'].includes(slot.key) ? slot.key : 'event')
  const chosen = $derived([inner ? inner[call] : value].flat().filter(Boolean).map(String))
  let typed = $state('')
  let marked = $state(0)
  const text = $derived(typed.trim())
  const spellings = $derived(catalog.spellings(call))
  const found = $derived([...spellings].filter(([, all]) => all.some((s) => s.name!.toLowerCase().includes(text.toLowerCase()))).slice(0, most))
  const unseen = $derived(text !== '' && !catalog.of(call, text))
  const options = $derived([...found.map(([name]) => name), ...(unseen ? [text] : [])])
  const properties = $derived(catalog.of(call, options[marked])?.properties)
  const markedEvent = $derived(catalog.of(call, options[marked]))
  const columns = $derived(markedEvent ? catalog.columnsOf(markedEvent) : [])

  const spelled = (name: string) => spellings.get(name)?.map((s) => s.name!) ?? [name]
  const total = (name: string) => (spellings.get(name) ?? []).reduce((sum, s) => sum + s.count, 0)

  const take = (names: string[]) => {
    const to = names.length === 1 ? names[0] : names
    choose([...slot.path, slot.key, ...(inner ? [call] : [])], to)
  }

  function key(e: KeyboardEvent) {
    if (e.key === 'ArrowDown' || e.key === 'ArrowUp') {
      e.preventDefault()
      marked = Math.max(0, Math.min(options.length - 1, marked + (e.key === 'ArrowDown' ? 1 : -1)))
      document.getElementById(`name-${marked}`)?.scrollIntoView({ block: 'nearest' })
    } else if (e.key === 'Enter' && options[marked]) {
      e.preventDefault()
      take(spelled(options[marked]!))
    }
  }
</script>

<div class="names" class:wide={where}>
  <input
    role="combobox"
    aria-label={call[0]!.toUpperCase() + call.slice(1)}
    aria-expanded="true"
    aria-controls="names"
    aria-activedescendant={options.length ? `name-${marked}` : undefined}
    placeholder={chosen.join(', ') || 'Name'}
    bind:value={typed}
    oninput={() => (marked = 0)}
    onkeydown={key}
    autocomplete="off"
    spellcheck="false"
  />
  <div class="both">
    <ul id="names" role="listbox" aria-label="Recently seen names">
      {#each options as name, i (name)}
        <!-- svelte-ignore a11y_click_events_have_key_events -->
        <li role="option" id="name-{i}" aria-selected={chosen.includes(name)} class:marked={marked === i} onmouseenter={() => (marked = i)} onclick={() => take(spelled(name))}>
          <span class="one-line">{name}</span>
          {#if spelled(name).length > 1}<span class="quiet" title={spelled(name).join(', ')}>{spelled(name).length} spellings</span>{/if}
          <span class="curve"><Curve values={catalog.of(call, name)?.curve ?? []} plain /></span>
          <span class="quiet">{unseen && i === options.length - 1 ? 'not seen yet' : (catalog.estimated ? '≈ ' : '') + number(total(name))}</span>
        </li>
      {/each}
    </ul>
    {#if where && properties?.length}
      <div class="properties">
        <p class="quiet">Filter by property</p>
        {#each [...properties.slice(0, 6), ...columns.slice(0, 4)] as p (p.name)}
          <button class="option" onclick={() => where(p.name)}><code>{p.name}</code> <span class="quiet one-line">{values(p)}</span></button>
        {/each}
      </div>
    {/if}
  </div>
  {#if options.length === 0}<p class="quiet">{!catalog.loaded ? 'Loading recent names…' : catalog.entity ? `No recent matches among the events that ${catalog.entity.entity} receives. Type the full name.` : catalog.seen.length ? 'No recent matches. Type the full name.' : 'No events received yet. Type a name.'}</p>{/if}
  {#if found.some(([name]) => spelled(name).length > 1 && spelled(name).includes(text))}<button class="option" onclick={() => take([text])}>only the spelling {text}</button>{/if}
  {#if beginWith && text.startsWith('/')}<button class="option" onclick={() => beginWith(text)}>path begins with {text}</button>{/if}
  {#if chosen.length && options[marked] && !chosen.includes(options[marked]!)}
    <button class="option" onclick={() => take([...new Set([...chosen, ...spelled(options[marked]!)])])}>{chosen.join(', ')} or {options[marked]}</button>
  {/if}
</div>

<style>
  /* As wide whatever is marked: what is pointed at must not move. */
  .names {
    width: min(300px, calc(100vw - 60px));
  }
  .wide {
    width: min(560px, calc(100vw - 60px));
  }
  input {
    width: 100%;
    margin-bottom: 6px;
  }
  .wide .both {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(240px, 1fr));
    gap: 8px;
    min-height: 160px;
  }
  ul {
    max-height: 250px;
    overflow-y: auto;
  }
  li {
    display: flex;
    justify-content: space-between;
    gap: 16px;
    border-radius: 6px;
    padding: 5px 10px;
    font-weight: 560;
    cursor: pointer;
    font-variant-numeric: tabular-nums;
  }
  .one-line {
    flex: 1;
  }
  .curve {
    width: 60px;
    height: 20px;
    overflow: hidden;
  }
  li .quiet {
    font-weight: 400;
  }
  .marked {
    background: var(--draft-soft);
  }
  .properties {
    min-width: 0;
    border-left: 1px solid var(--line);
    padding-left: 8px;
  }
  .properties code {
    white-space: nowrap;
  }
  .properties p {
    padding: 4px 10px;
  }
  .names > .quiet {
    padding: 4px 10px;
  }
</style>
