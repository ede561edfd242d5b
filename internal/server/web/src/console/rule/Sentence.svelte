<script lang="ts">
  import { live } from '../live.svelte'
  import { number } from '../words'
  import { nouns } from '../nouns'
  import { zoneInScope } from '../timing/zone'
  import { isNotInVisit } from './cart'
  import { catalog } from './catalog.svelte'
  import { additions, carriedValue, conditionChips, firstChips, settingChips, valueChips } from './chips'
  import Choice from './Choice.svelte'
  import Conditions from './Conditions.svelte'
  import { forPlatform } from './device'
  import type { Draft } from './draft.svelte'
  import FieldName from './FieldName.svelte'
  import { nearestPath } from './findings'
  import Findings from './Findings.svelte'
  import { rowValues } from './models'
  import { factorsOf, isFactor, product } from './product'
  import { compareWithRecorded, type RecordedFinding } from './recorded'
  import Scope from './Scope.svelte'
  import { isBlank, type Line, sentence, type Slot } from './sentence'
  import { allLines, isPublic, settings, unshown } from './settings'
  import { append, isMapping, join, type Mapping, pair, type Path, plain, remove, rename, set } from './text'
  import { outlastWait } from './waits'

  /** A rule in words. Each underlined word can be changed, and changes its own place in the YAML. */
  let { draft, first = firstChips, omit = [] }: { draft: Draft; first?: string[]; omit?: string[] } = $props() // omit: the keys of settings that are not offered

  let opened = $state<{ line: string; slot: string }>() // survives that the sentence is written anew
  let of = $state<HTMLElement>()

  const readable = $derived(draft.doc.errors.length === 0)
  let last = $state.raw<{ lines: Line[]; rest: Line[] }>({ lines: [], rest: [] })
  $effect.pre(() => {
    if (readable) last = { lines: sentence(draft.doc), rest: settings(draft.doc) }
  })
  const empty = $derived((draft.isAttribute ? last.rest : last.lines).length === 0)
  const share = $derived(draft.forecast ? draft.forecast.of / draft.forecast.done : 1)
  const yamlOnly = $derived(unshown(draft.doc))
  const conditions = $derived(conditionChips(draft.scope))
  const ofModels = $derived(rowValues(catalog.models, catalog.names('trait')))
  const unset = $derived(settingChips(draft.scope).filter(([, key]) => !omit.includes(key) && !draft.doc.has(key) && !(key === 'holdout' && catalog.entity?.owned)))
  const places = $derived([...last.lines, ...last.rest].map((line) => line.path))

  const valid = $derived(draft.checked?.changes !== undefined)
  let recorded = $state.raw<RecordedFinding[]>([])
  $effect(() => {
    recorded = [] // each edit is of the whole earlier text
    if (valid && live.lost === undefined) return compareWithRecorded(draft.text, (findings) => (recorded = findings))
  })

  /** The findings about a line, or without one the others. A blank explains its line's errors, but not a warning, with which the draft can be applied. */
  const findingsOf = (line?: Line) => [...(draft.checked?.findings ?? []), ...recorded].filter((f) => nearestPath(places, f) === line?.path && !(f.severity === 'error' && line?.parts.some(isBlank)))

  const id = (path: Path) => path.join('.')
  const people = (line: Line) => (line.order === undefined ? undefined : draft.forecast?.conditions[line.order])
  const isOpen = (path: Path, slot: string) => opened?.line === id(path) && opened.slot === slot
  const toggle = (path: Path, slot: string) => (opened = isOpen(path, slot) ? undefined : { line: id(path), slot })

  function mappingAt(path: Path): Mapping {
    const found = plain(draft.doc, path)
    return isMapping(found) ? found : {}
  }

  /** Opens the first word that is still to be chosen below a path. An event comes before its properties. */
  function choose(path: Path) {
    const line = allLines(draft.doc).find((l) => `${id(l.path)}.`.startsWith(`${id(path)}.`) && l.parts.some(isBlank))
    const blanks: Slot[] = line?.parts.filter(isBlank) ?? []
    opened = line && { line: id(line.path), slot: (blanks.find((p) => p.kind === 'names') ?? blanks[0]!).key }
  }

  function add(condition: unknown) {
    if (!plain(draft.doc, ['when'])) draft.edit((t) => set(t, ['when'], condition))
    else if (plain(draft.doc, ['when', 'all'])) draft.edit((t) => append(t, ['when', 'all'], condition))
    else draft.edit((t) => join(t, ['when'], 'all', condition))
    const all = plain(draft.doc, ['when', 'all'])
    const path = Array.isArray(all) ? ['when', 'all', all.length - 1] : ['when']
    draft.text = outlastWait(draft.text, isNotInVisit(condition) ? ['when'] : path)
    choose(path)
  }

  /** The path of the members of the group that a line opens, if it opens one. */
  function membersOf({ parts, path }: Line): Path | undefined {
    const group = parts.find((p): p is Slot => typeof p !== 'string' && p.kind === 'group')
    return group && [...path, group.key]
  }

  const sizeOf = (members: Path) => (plain(draft.doc, members) as unknown[]).length

  function addTo(members: Path, condition: unknown) {
    const path = [...members, sizeOf(members)]
    draft.edit((t) => outlastWait(append(t, members, condition), path))
    choose(path)
  }

  /** Exchanges “and” and “or” before a line: in its whole group, or only between the line and the one before. */
  function flip(path: Path, whole: boolean) {
    const [group, from, index] = [path.slice(0, -2), String(path.at(-2)), Number(path.at(-1))]
    const to = from === 'all' ? 'any' : 'all'
    draft.edit((t) => (whole ? rename(t, group, from, to) : pair(t, path, to)))
    opened = { line: id(whole ? [...group, to, index] : [...group, from, index - 1, to, 1]), slot: 'join' }
    close() // the focus follows the word to its new path
  }

  function addSetting(key: string, value: unknown) {
    draft.edit((t) => set(t, [key], value))
    choose([key])
  }

  function carry(name: string, kind: string) {
    const value = ofModels[kind] ?? carriedValue(name, kind)
    const none = Object.keys(mappingAt(['carry'])).length === 0
    draft.edit((t) => (none ? set(t, ['carry'], { [name]: value }) : set(t, ['carry', name], value)))
    choose(['carry', name])
  }

  function addOr(line: Line) {
    const group = line.path.slice(0, -1)
    const other = { event: '' }
    if (group.at(-1) === 'any') draft.edit((t) => append(t, group, other))
    else draft.edit((t) => join(t, line.path, 'any', other))
    choose(group.at(-1) === 'any' ? group : line.path)
  }

  /** The entries of a line's menu that add or remove its optional parts. */
  function optionsOf({ path, may, step }: Line): [string, () => void][] {
    const c = mappingAt(path)
    const factors = factorsOf(c.sum)
    const edit = (change: (text: string) => string, next?: string) => () => {
      draft.edit(change)
      close(next ?? true)
    }
    return may.flatMap((key): [string, () => void][] => {
      const { add, drop, initial } = additions[`${step ? 'step' : path[0]}.${key}`] ?? additions[key]!
      switch (key) {
        case 'where':
        case 'some':
          return !c[key] || (isMapping(c[key]) && !('cel' in c[key])) ? [[add, () => close(`new ${key}`)]] : []
        case 'step':
          return [[add, edit((t) => append(t, [...path, 'sequence'], initial))]]
        case 'per':
          if ('per' in c) return [[drop!, edit((t) => remove(remove(t, [...path, 'groups']), [...path, 'per']))]]
          return [[add, edit((t) => set(t, [...path, key], initial), key)]]
        case 'within': {
          const isDefault = (c.within ?? 'session') === 'session'
          const toggle: [string, () => void] = isDefault ? [add, edit((t) => set(t, [...path, key], initial), key)] : [drop!, edit((t) => remove(t, [...path, key]))]
          if (step || c.within === 'lifetime') return [toggle]
          return [toggle, ['Count at any time', edit((t) => set(t, [...path, key], 'lifetime'))]]
        }
        case 'factor':
          if (factors) return [[drop!, edit((t) => set(t, [...path, 'sum'], factors[0]))]]
          return isFactor(c.sum) ? [[add, edit((t) => set(t, [...path, 'sum'], product(String(c.sum), 'quantity')), key)]] : []
        default:
          if (key in c && c[key] !== false) return [[drop!, edit((t) => remove(t, [...path, key]))]]
          return [[add, edit((t) => set(t, [...path, key], initial), initial === true ? undefined : key)]]
      }
    })
  }

  const said = (line: Line) => line.yaml ?? line.parts.map((p) => (typeof p === 'string' ? p : p.text)).join(' ')

  /** Removes a line, and the groups that would be empty without it. */
  function takeAway(line: Line) {
    let path = line.path
    for (let parent; path.length > 1 && Object.keys((parent = plain(draft.doc, path.slice(0, -1))) as object).length === 1; ) {
      path = path.slice(0, Array.isArray(parent) ? -2 : -1)
    }
    const required = path.length === 1 && (path[0] === 'when' || path[0] === 'value')
    draft.edit((t) => (required ? set(t, path, null) : remove(t, path)))
    opened = undefined
    of?.querySelector<HTMLElement>('button')?.focus()
  }

  /** Goes on to another word of the line, to what is still to be chosen, or back. */
  function close(next?: string | true) {
    const was = opened
    opened = typeof next === 'string' && was ? { line: was.line, slot: next } : undefined
    if (opened) return
    if (was && next) {
      const path = was.line.split('.')
      choose(path[0] === 'carry' ? [was.line] : path.slice(0, path[1] === 'all' ? 3 : 1))
      if (opened) return
    }
    requestAnimationFrame(() => {
      if (was && document.activeElement === document.body) of?.querySelector<HTMLElement>(`[data-slot="${CSS.escape(`${was.line} ${was.slot}`)}"]`)?.focus()
    })
  }
</script>

{#snippet words(line: Line)}
  {#each line.parts as part, i (i)}
    {#if typeof part === 'string'}
      {part}{' '}
    {:else}
      {@const open = isOpen(line.path, part.key)}
      <span class="place"><button
        class="slot"
        class:open
        class:blank={isBlank(part)}
        data-slot="{id(line.path)} {part.key}"
        aria-expanded={open}
        onclick={() => toggle(line.path, part.key)}>{zoneInScope(part.text, draft.scope)}</button
      >{#if open}<Choice {draft} slot={part} done={close} />{/if}</span>{' '}
    {/if}
  {/each}
{/snippet}

{#snippet more(line: Line)}
  {@const open = isOpen(line.path, 'more')}
  <span class="place"
    ><button class="more" aria-label="Options for: {said(line)}" aria-expanded={open} data-slot="{id(line.path)} more" onclick={() => toggle(line.path, 'more')}>⋯</button>{#if open}
      <Choice {draft} slot={{ kind: 'more', text: '', path: line.path, key: '' }} done={close}>
        {#each optionsOf(line) as [text, act] (text)}<button class="option" onclick={act}>{text}</button>{/each}
        {#if membersOf(line)}<button class="option" onclick={() => close('new member')}>Add to this group</button>{/if}
        {#if line.order !== undefined}<button class="option" onclick={() => addOr(line)}>Add an OR condition</button>{/if}
        {#if !line.required}<button class="option" onclick={() => takeAway(line)}>Remove</button>{/if}
      </Choice>{/if}</span
  >
{/snippet}

{#snippet menu(name: string, label: string, entries: [string, () => void][])}
  <span class="place"
    ><button class="chip" data-slot="{name} menu" aria-expanded={isOpen([name], 'menu')} onclick={() => toggle([name], 'menu')}>{label}</button>{#if isOpen([name], 'menu')}
      <Choice {draft} slot={{ kind: 'more', text: '', path: [], key: '' }} done={close}>
        <div class="entries">{#each entries as [text, act] (text)}<button class="option" onclick={act}>{text}</button>{/each}</div>
      </Choice>{/if}</span
  >
{/snippet}

{#snippet conditionMenu(take: (condition: unknown) => void)}
  <span><Choice {draft} slot={{ kind: 'more', text: '', path: [], key: '' }} done={close}>
    <Conditions scope={draft.scope} add={(condition) => take(forPlatform(condition, catalog.seen))} />
  </Choice></span>
{/snippet}

{#snippet conjunction({ path, join: word }: Line)}
  {@const other = word === 'and' ? 'or' : 'and'}
  <span class="place"
    ><button class="slot" title="Change to “{other}”" data-slot="{id(path)} join" onclick={() => (sizeOf(path.slice(0, -1)) > 2 ? toggle(path, 'join') : flip(path, true))}>{word}</button>{#if isOpen(path, 'join')}
      <Choice {draft} slot={{ kind: 'group', text: '', path, key: '' }} done={close}>
        <button class="option" onclick={() => flip(path, false)}>“{other}” between these two</button>
        <button class="option" onclick={() => flip(path, true)}>“{other}” between all of them</button>
      </Choice>{/if}</span
  >
{/snippet}

{#snippet content(line: Line)}
  <div>
    {@render words(line)}
    {#if line.yaml}<pre title="Edit this in the YAML">{line.yaml}</pre>{/if}
    {#each ['where', 'some'] as const as filters (filters)}
      {#if isOpen(line.path, `new ${filters}`)}<Choice {draft} slot={{ kind: 'value', text: '', path: line.path, key: filters, filters }} done={close} />{/if}
    {/each}
    {#if isOpen(line.path, 'new member')}{@render conditionMenu((condition) => addTo(membersOf(line)!, condition))}{/if}
    {#if !line.required || line.may.length}{@render more(line)}{/if}
    <Findings {draft} findings={findingsOf(line)} />
  </div>
{/snippet}

<div class="sentence" class:old={!readable} class:there={draft.stored.version} bind:this={of}>
  <p class="head">
    <span><Scope {draft} />{empty ? ' …' : ''}</span>
    {#if draft.forecast}<span class="people">matching {nouns(draft.scope)}</span>{/if}
  </p>
  <ul>
    {#each last.lines as line (id(line.path))}
      <li class:within={line.depth > 0} class:step={line.step} style:margin-left="{(line.depth + (line.step ? 1 : 0)) * 30}px">
        <span class="join">{#if line.join && readable && line.path.at(-2) !== 'none'}{@render conjunction(line)}{:else}{line.join}{/if}{#if line.step}<i>{line.step}</i>{/if}</span>
        {@render content(line)}
        {#if people(line) !== undefined}<span class="people">{share > 1 ? '≈ ' : ''}{number(Math.round(people(line)! * share))}</span>{/if}
      </li>
    {/each}
  </ul>
  {#if readable && (empty || !draft.isAttribute)}
    <div class="chips" role="group" aria-label={draft.isAttribute ? 'Choose a value' : 'Conditions'}>
      <span class="join" aria-hidden="true">{empty ? '' : 'and'}</span>
      <div>
        {#if draft.isAttribute}
          {#each Object.entries({ ...valueChips, ...ofModels }) as [text, value] (text)}<button class="chip" onclick={() => addSetting('value', value)}>{text}</button>{/each}
        {:else}
          {#each empty ? first : [] as text (text)}<button class="chip" onclick={() => add(conditions[text])}>{text}</button>{/each}
          <span class="place"
            ><button class="chip" data-slot="conditions menu" aria-expanded={isOpen(['conditions'], 'menu')} onclick={() => toggle(['conditions'], 'menu')}>Add a condition</button
            >{#if isOpen(['conditions'], 'menu')}{@render conditionMenu(add)}{/if}</span
          >
        {/if}
      </div>
    </div>
  {/if}
  <div class:settings={!draft.isAttribute}>
    <ul>
      {#each last.rest as line (id(line.path))}
        <li class:within={line.depth > 0} style:margin-left="{line.depth * 30}px"><span class="join"></span>{@render content(line)}</li>
      {/each}
    </ul>
    {#if readable && !empty && !draft.isAttribute}
      <div class="chips" role="group" aria-label="Settings">
        <span></span>
        <div>
          {#if unset.length}{@render menu('settings', 'Add a setting', unset.map(([text, key, value]) => [text, () => addSetting(key, value)]))}{/if}
          <span class="place"
            ><button class="chip" data-slot="carry new" aria-expanded={isOpen(['carry'], 'new')} onclick={() => toggle(['carry'], 'new')}>carry data</button>{#if isOpen(['carry'], 'new')}
              <Choice {draft} slot={{ kind: 'field', text: '', path: ['carry'], key: '' }} done={close}>
                <FieldName name="" taken={Object.keys(mappingAt(['carry']))} actions={Object.keys({ ...valueChips, ...ofModels })} submit={carry} />
              </Choice>{/if}</span
          >
        </div>
      </div>
    {/if}
    <div class="note"><Findings {draft} findings={findingsOf()} /></div>
    {#if readable}
      {@const visible = isPublic(draft.doc, draft.stored.version > 0)}
      <p class="note" hidden={draft.scope !== ''}>
        <label><input type="checkbox" role="switch" checked={visible} onchange={(e) => draft.edit((t) => set(t, ['public'], e.currentTarget.checked))} /> Visible to browsers</label>
        <span class="quiet">{visible ? `A visitor's page can read ${draft.isAttribute ? 'their own value' : 'whether they are a member'}.` : 'Only your servers and destinations can read it.'}</span>
      </p>
      {#if yamlOnly.length}<p class="note quiet">Also set in the YAML: {yamlOnly.join(', ')}.</p>{/if}
    {:else}
      <p class="note quiet">The YAML has errors. The builder shows the last valid definition.</p>
    {/if}
  </div>
</div>

<style>
  .sentence {
    padding: 20px 22px;
    font-size: 16px;
    line-height: 26px;
  }
  .old ul {
    color: var(--ink-2);
  }
  .head {
    display: flex;
    justify-content: space-between;
    padding-left: 40px;
  }
  li,
  .chips {
    position: relative;
    display: grid;
    grid-template-columns: 40px minmax(0, 1fr) auto;
    padding: 4px 0;
  }
  li > div {
    overflow-wrap: anywhere;
  }
  .within::before {
    position: absolute;
    top: 0;
    bottom: 0;
    left: -4px;
    width: 2px;
    background: var(--line);
    content: '';
  }
  .join {
    padding-right: 10px;
    color: var(--ink-2);
    font-size: 13px;
    text-align: right;
  }
  i {
    display: inline-grid;
    width: 20px;
    height: 20px;
    place-items: center;
    border: 1.5px solid var(--ink-2);
    border-radius: 50%;
    color: var(--ink);
    font-size: 11px;
    font-style: normal;
    font-weight: 560;
    line-height: 1;
  }
  .people {
    padding-left: 16px;
    color: var(--ink-2);
    font-size: 13px;
    font-variant-numeric: tabular-nums;
  }
  .slot {
    border: 0;
    border-bottom: 2px solid var(--edge);
    border-radius: 3px 3px 0 0;
    padding: 0 2px;
    background: none;
    font-weight: 620;
    line-height: 24px;
    text-align: left;
  }
  .join .slot {
    font-weight: 400;
    white-space: nowrap;
  }
  .slot:hover {
    background: var(--sunk);
  }
  .slot.open,
  .slot.blank {
    border-color: var(--draft);
    background: var(--draft-soft);
    color: var(--draft);
  }
  pre {
    margin: 2px 0;
    border-radius: 6px;
    padding: 6px 10px;
    background: var(--sunk);
    line-height: 18px;
    overflow-x: auto;
  }
  .place {
    position: relative;
  }
  .more {
    min-width: 28px;
    height: 24px;
    border: 0;
    border-radius: 6px;
    background: none;
    color: var(--ink-3);
    line-height: 20px;
  }
  .more:hover,
  .more[aria-expanded='true'] {
    background: var(--sunk);
    color: var(--ink);
  }
  .chips {
    margin-top: 10px;
  }
  .chips > div {
    display: flex;
    flex-wrap: wrap;
    gap: 8px;
  }
  .chip {
    height: 28px;
    border: 1px dashed var(--edge);
    border-radius: 6px;
    padding: 0 10px;
    background: none;
    color: var(--ink-2);
    font-size: 13px;
  }
  .settings {
    margin-top: 14px;
    border-top: 1px solid var(--line);
    padding-top: 6px;
  }
  .note {
    padding: 10px 0 0 40px;
    font-size: 13px;
    line-height: 20px;
  }
  div.note {
    padding-top: 0;
  }
  .entries {
    columns: 200px 2;
  }
  .note label {
    margin-right: 8px;
    font-weight: 560;
    white-space: nowrap;
  }
  .note input {
    margin: 0 4px 0 0;
    accent-color: var(--in-fill);
    vertical-align: -2px;
  }
  .chip:hover {
    border-style: solid;
    color: var(--ink);
  }
  @media (max-width: 699px) {
    .there .chips {
      display: none; /* on a phone audiences are read, paused and resumed */
    }
  }
</style>
