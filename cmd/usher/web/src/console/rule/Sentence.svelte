<script lang="ts">
  import { number } from '../words'
  import Choice from './Choice.svelte'
  import type { Draft } from './draft.svelte'
  import { type Line, lives, sentence, type Slot } from './sentence'
  import { append, at, join, type Path, remove, set } from './text'

  /** A rule in words. Each underlined word can be changed, and changes its own place in the YAML. */
  let { draft }: { draft: Draft } = $props()

  let opened = $state<{ line: string; slot: string }>() // survives that the sentence is written anew
  let of = $state<HTMLElement>()

  const readable = $derived(draft.doc.errors.length === 0)
  let last = $state.raw<{ lines: Line[]; rest: Line[] }>({ lines: [], rest: [] })
  $effect.pre(() => {
    if (readable) last = { lines: sentence(draft.doc), rest: lives(draft.doc) }
  })
  const empty = $derived(last.lines.length === 0)
  const share = $derived(draft.forecast ? draft.forecast.of / draft.forecast.done : 1)

  const id = (path: Path) => path.join('.')
  const people = (line: Line) => (line.order === undefined ? undefined : draft.forecast?.conditions[line.order])

  const chips: [string, unknown][] = [
    ['performed an event', { event: '', within: 'session' }],
    ['viewed a page', { page: '' }],
    ['has a trait', { trait: '' }],
    ['session property', { session: 'pages', gte: 3 }],
    ['event sequence', { sequence: [{ event: '' }, { event: '' }] }],
    ['event without follow-up', { sequence: [{ event: '' }, { absent: '', for: '2m' }] }],
    ['audience membership', { audience: '' }],
    ['any of these', { any: [{ event: '' }, { event: '' }] }],
    ['none of these', { none: [{ event: '', within: 'lifetime' }] }],
    ['time of day', { time: { hour: { gte: 9, lt: 17 } } }],
  ]
  const adds: Record<string, [string, unknown]> = {
    count: ['Set frequency', 2],
    where: ['Filter by property', {}],
    within: ['Set time window', '10m'],
    since: ['Count since an event', ''],
  }

  /** Opens the first word that is still to be chosen below a path. */
  function choose(path: Path) {
    const open = sentence(draft.doc).flatMap((l) => l.parts.filter((p): p is Slot => typeof p !== 'string' && p.text.includes('…') && `${id(l.path)}.`.startsWith(`${id(path)}.`)).map((p) => ({ line: id(l.path), slot: p.key })))
    opened = open[0]
  }

  function add(condition: unknown) {
    const when = draft.doc.get('when')
    if (!when) draft.edit((t) => set(t, ['when'], condition))
    else if (at(draft.doc, ['when', 'all'])) draft.edit((t) => append(t, ['when', 'all'], condition))
    else draft.edit((t) => join(t, ['when'], 'all', condition))
    const all = draft.doc.getIn(['when', 'all']) as { items?: unknown[] } | undefined
    choose(all?.items ? ['when', 'all', all.items.length - 1] : ['when'])
  }

  function addTo(line: Line, key: string) {
    if (key === 'or') {
      const group = line.path.slice(0, -1)
      const other = { event: '' }
      if (group[group.length - 1] === 'any') draft.edit((t) => append(t, group, other))
      else draft.edit((t) => join(t, line.path, 'any', other))
      choose(group[group.length - 1] === 'any' ? group : line.path)
      return
    }
    if (key === 'where') {
      opened = { line: id(line.path), slot: 'where' }
      return
    }
    draft.edit((t) => set(t, [...line.path, key], adds[key]![1]))
    opened = { line: id(line.path), slot: key }
  }

  const said = (line: Line) => line.yaml ?? line.parts.map((p) => (typeof p === 'string' ? p : p.text)).join(' ')

  function takeAway(line: Line) {
    if (line.path.length === 1 && line.path[0] !== 'when') {
      draft.edit((t) => remove(t, line.path))
      close()
      return
    }
    const list = line.path.slice(0, -1)
    const members = draft.doc.getIn(list) as { items?: unknown[] } | undefined
    const lonely = line.path.length > 2 && members?.items?.length === 1
    const path = lonely ? list.slice(0, -1) : line.path
    draft.edit((t) => (path.length === 1 ? set(t, ['when'], null) : remove(t, path)))
    opened = undefined
    of?.querySelector<HTMLElement>('button')?.focus()
  }

  /** Goes on to another word of the line, to what is still to be chosen, or back. */
  function close(next?: string | true) {
    const was = opened
    opened = typeof next === 'string' && was ? { line: was.line, slot: next } : undefined
    if (opened) return
    if (was && next) {
      const [top, ...rest] = was.line.split('.')
      choose(top === 'when' && rest[0] === 'all' ? [top, 'all', rest[1]!] : ['when'])
      if (opened) return
    }
    if (was) requestAnimationFrame(() => of?.querySelector<HTMLElement>(`[data-slot="${CSS.escape(`${was.line} ${was.slot}`)}"]`)?.focus())
  }
</script>

{#snippet words(line: Line)}
  {#each line.parts as part, i (i)}
    {#if typeof part === 'string'}
      {part}{' '}
    {:else}
      {@const open = opened?.line === id(line.path) && opened.slot === part.key}
      <span class="place"><button
        class="slot"
        class:open
        class:blank={part.text.includes('…')}
        data-slot="{id(line.path)} {part.key}"
        aria-expanded={open}
        onclick={() => (opened = open ? undefined : { line: id(line.path), slot: part.key })}>{part.text}</button
      >{#if open}<Choice {draft} slot={part} done={close} />{/if}</span>{' '}
    {/if}
  {/each}
{/snippet}

{#snippet more(line: Line)}
  {@const open = opened?.line === id(line.path) && opened.slot === 'more'}
  <span class="place"
    ><button class="more" aria-label="Options for: {said(line)}" aria-expanded={open} data-slot="{id(line.path)} more" onclick={() => (opened = open ? undefined : { line: id(line.path), slot: 'more' })}>⋯</button>{#if open}
      <Choice {draft} slot={{ kind: 'more', text: '', path: line.path, key: '' }} done={close}>
        {#each line.may as key (key)}<button class="option" onclick={() => addTo(line, key)}>{adds[key]![0]}</button>{/each}
        {#if line.order !== undefined}<button class="option" onclick={() => addTo(line, 'or')}>Add an OR condition</button>{/if}
        <button class="option" onclick={() => takeAway(line)}>Remove</button>
      </Choice>{/if}</span
  >
{/snippet}

<div class="sentence" class:old={!readable} class:there={draft.stored.version} bind:this={of}>
  <p class="head">
    <span>{empty ? 'Include users who …' : 'Include users who'}</span>
    {#if draft.forecast}<span class="people">matching users</span>{/if}
  </p>
  <ul>
    {#each last.lines as line (id(line.path))}
      <li class:within={line.depth > 0} class:step={line.step} style:margin-left="{(line.depth + (line.step ? 1 : 0)) * 30}px">
        <span class="join">{line.join}{#if line.step}<i>{line.step}</i>{/if}</span>
        <div>
          {#if line.yaml}
            <pre title="Edit this condition in the YAML">{line.yaml}</pre>
          {:else}
            {@render words(line)}
            {#if opened?.line === id(line.path) && opened.slot === 'where'}
              <Choice {draft} slot={{ kind: 'value', text: '', path: line.path, key: 'where' }} done={close} />
            {/if}
          {/if}
          {@render more(line)}
        </div>
        {#if people(line) !== undefined}<span class="people">{share > 1 ? '≈ ' : ''}{number(Math.round(people(line)! * share))}</span>{/if}
      </li>
    {/each}
    {#each last.rest as line (id(line.path))}
      <li class="life"><span class="join"></span><div>{@render words(line)}{@render more(line)}</div></li>
    {/each}
  </ul>
  {#if !readable}<p class="quiet">The YAML has errors. The builder shows the last valid definition.</p>{/if}
  {#if readable}
    <div class="chips" role="group" aria-label="Add a condition">
      <span class="join" aria-hidden="true">{empty ? '' : 'and'}</span>
      <div>
        {#each chips as [text, condition] (text)}<button onclick={() => add(condition)}>{text}</button>{/each}
        {#if !empty}
          {#if !draft.doc.has('hold_for')}<button onclick={() => draft.edit((t) => set(t, ['hold_for'], '10s'))}>delay entry</button>{/if}
          {#if !draft.doc.has('linger')}<button onclick={() => draft.edit((t) => set(t, ['linger'], '30s'))}>delay exit</button>{/if}
        {/if}
      </div>
    </div>
  {/if}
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
    left: 10px;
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
  .chips div {
    display: flex;
    flex-wrap: wrap;
    gap: 8px;
  }
  .chips button {
    height: 28px;
    border: 1px dashed var(--edge);
    border-radius: 6px;
    padding: 0 10px;
    background: none;
    color: var(--ink-2);
    font-size: 13px;
  }
  .chips button:hover {
    border-style: solid;
    color: var(--ink);
  }
  @media (max-width: 699px) {
    .there .chips {
      display: none; /* on a phone audiences are read, paused and resumed */
    }
  }
</style>
