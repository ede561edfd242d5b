<script lang="ts">
  import { onMount, type Snippet, untrack } from 'svelte'
  import type { Schemas } from '../api'
  import { ask, keepAsking, question } from '../ask'
  import Announce from '../campaign/Announce.svelte'
  import type { Announcement } from '../campaign/dates'
  import MessageEdits from '../campaign/MessageEdits.svelte'
  import type { MessageDrafts } from '../campaign/messages.svelte'
  import { destination } from '../destinations/words'
  import { drafts } from '../drafts'
  import History from '../History.svelte'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { counted, nouns } from '../nouns'
  import { audience, editor, navigateWhileShown, route } from '../route.svelte'
  import { who } from '../who.svelte'
  import { count, number, rate, when } from '../words'
  import Ask from './Ask.svelte'
  import { catalog } from './catalog.svelte'
  import Compared from './Compared.svelte'
  import Definition from './Definition.svelte'
  import { discardedHistory } from './discarded'
  import { inWords } from './findings'
  import Discards from './Discards.svelte'
  import { Draft } from './draft.svelte'
  import HistoryNote from './HistoryNote.svelte'
  import Outcome from './Outcome.svelte'
  import Past from './Past.svelte'
  import { fill, guess, type Recipe } from './recipes'
  import { changes, endsMeasurement, scopeOf, withScope } from './settings'
  import { plain, read, remove, set } from './text'
  import Versions from './Versions.svelte'

  /** One audience, as a sentence and as YAML, and what a change of it would do. */
  let { key, trouble, messages, children }: { key: string; trouble: string; messages: MessageDrafts; children: Snippet } = $props() // its members, and trouble with them

  const draft = new Draft()
  const navigate = navigateWhileShown()
  const statuses = ['active', 'shadow', 'paused'] as const
  const keeping = 300 // ms until comments and layout of what somebody applied are stored, too
  const template = 'audience: new-audience\nname: New audience\npublic: false\nwhen:\n'
  const beside = '-next' // after the key of an audience: the shadow in which a change of it is tried
  const budget = 100 // entries and exits per 1,000 events, as usher validate has it
  const people = (n: number, of = key) => counted(n, live.row(of)?.is.scope)
  const row = $derived(live.row(key))
  /** The audience and the shadow that is tried beside it, whichever of them this is; nothing if there are not both. */
  const compared = $derived.by(() => {
    const is = key.endsWith(beside) ? key.slice(0, -beside.length) : key
    return live.row(is)?.status === 'active' && live.row(is + beside)?.status === 'shadow' ? { is, would: is + beside } : undefined
  })
  const troubles = $derived([...new Set([draft.trouble, trouble])].filter(Boolean))
  const absent = $derived(key !== '' && draft.stored.version === 0 && draft.trouble !== '')
  const status = $derived(String(plain(draft.doc, ['status']) ?? 'active'))
  const down = $derived(live.lost !== undefined)
  const ready = $derived(who.editor && !down && messages.applicable && (draft.changed ? draft.checked?.changes !== undefined && draft.key !== '' : messages.edited.length > 0))
  const instead = $derived(draft.stored.version && draft.doc.errors.length === 0 ? changes(read(draft.stored.yaml), draft.doc) : [])
  const emptied = $derived(Object.entries(draft.forecast?.audiences ?? {}).filter(([, m]) => 10 * m.leave > m.members))
  const restarts = $derived(draft.stored.version > 0 && endsMeasurement(read(draft.stored.yaml), draft.doc))
  const rescoped = $derived(draft.stored.version > 0 && draft.doc.errors.length === 0 && scopeOf(read(draft.stored.yaml)) !== draft.scope)
  const counting = $derived(draft.changed && draft.checked?.changes !== undefined && !draft.trouble && !down)
  const admitting = $derived(draft.checked?.findings.filter((f) => f.admits) ?? [])
  const discarded = $derived(discardedHistory(draft))

  let recipes = $state.raw<Recipe[]>([])
  let cost = $state.raw<Schemas['RecordedCost']>()
  let asks = $state<'apply' | 'announce' | 'delete'>()
  let announcements = $state.raw<Announcement[]>([])
  let waits = $state(false)
  let said = $state('')

  onMount(() => {
    if (key) void question('cost', { audience: key }).then((c) => (cost = c)).catch(() => {}) // the page is complete without
    else void ask<typeof recipes>('console/recipes').then((r) => (recipes = r.filter((one) => !one.entity))).catch(() => {})
    const stop = keepAsking(5000, (signal) => catalog.look(signal))
    return stop
  })

  // At first, and what is missing when the node is there again.
  $effect(() => {
    if (!down) untrack(load)
  })

  function load() {
    draft.trouble = ''
    if (draft.text) return
    const begun = drafts.get(key)
    if (begun && !route.query.size) [draft.text, draft.stored] = [begun.text, begun.stored]
    else if (key) void draft.load(key)
    else begin()
  }

  $effect(() => {
    if (draft.changed && draft.text !== template) drafts.set(key, { text: draft.text, stored: draft.stored })
    else if (draft.text) drafts.delete(key)
  })

  // What others apply is shown here as it comes into force.
  $effect(() => {
    const loading = !draft.stored.version && !draft.trouble
    if (!key || !live.rows || waits || loading || row?.version === draft.stored.version) return
    const ended = new AbortController()
    const timer = setTimeout(() => void follow(ended.signal), keeping)
    return () => {
      clearTimeout(timer)
      ended.abort()
    }
  })

  async function follow(signal: AbortSignal) {
    if (!(await draft.follow(key, signal))) return
    said = draft.theirs === undefined ? `Version ${draft.stored.version}${draft.stored.by ? `, by ${draft.stored.by},` : ''} is active.` : ''
  }

  function begin() {
    const call = ['event', 'page', 'screen'].find((c) => route.query.has(c))
    draft.text = template
    const where = route.query.get('where')
    if (call) draft.text = set(draft.text, ['when'], { [call]: route.query.get(call), ...(where && { where: JSON.parse(where) }) })
  }

  function cook(event: Event & { currentTarget: HTMLSelectElement }) {
    const recipe = recipes.find((r) => r.name === event.currentTarget.value)
    if (recipe) draft.edit(() => withScope(fill(recipe.yaml, (p) => guess(p, catalog.names(p.kind))), draft.scope))
    event.currentTarget.value = ''
  }

  $effect(() => {
    if (draft.text && !down) return draft.judge()
  })

  /** The key follows the name until there is something of this key. */
  function call(name: string) {
    draft.edit((t) => set(t, ['name'], name))
    const slug = name.normalize('NFKD').replace(/[\u0300-\u036f]/g, '').toLowerCase().replace(/[^a-z0-9]+/g, '-').replace(/^-+|-+$/g, '').slice(0, 128)
    if (!key) draft.edit((t) => set(t, ['audience'], slug || 'new-audience'))
  }

  function become(to: string) {
    draft.edit((t) => set(t, ['status'], to))
  }

  // Somebody who applies while it is still counted is asked when it is known.
  $effect(() => {
    if (asks === 'apply' && !ready) asks = undefined // the last edit turned out to be invalid
    else if (asks === 'apply' && draft.counted && !restarts && emptied.length + admitting.length + draft.discarding.length + discarded.length + draft.failingTests.length === 0) untrack(() => void apply())
  })

  function begun() {
    if (!ready || waits) return
    if (!draft.changed) return void saveMessages()
    hideIfNew()
    asks = 'apply'
  }

  async function saveMessages() {
    ;[waits, said, draft.trouble] = [true, '', '']
    await messages.save().then(() => (said = 'The message is saved.'), (error: Error) => (draft.trouble = error.message))
    waits = false
  }

  function discard() {
    messages.discard()
    if (draft.stored.yaml) draft.text = draft.stored.yaml
    else begin()
  }

  /** The language's default is visible, so pasted YAML without `public` is hidden before it is first applied. */
  function hideIfNew() {
    if (!draft.stored.version && !draft.doc.has('public')) draft.edit((t) => set(t, ['public'], false))
  }

  async function apply() {
    announcements = draft.checked?.announcements ?? []
    if (announcements.length) asks = 'announce'
    else await store()
  }

  async function store() {
    ;[asks, waits, said] = [undefined, true, '']
    const [text, draftKey] = [draft.text, key]
    const done = await messages.applyWith((edits) => draft.apply(text, undefined, edits))
    waits = false
    if (!done) return
    if (drafts.get(draftKey)?.text === text) drafts.delete(draftKey) // the page may be closed by now
    draft.stored = { yaml: text, version: done.version, by: who.name, at: new Date().toISOString() }
    said = done.inForce ? `Version ${done.version} is active.` : `Version ${done.version} is saved and is being activated.`
    if (done.audience !== key) navigate(audience(done.audience))
  }

  async function shadow() {
    waits = true
    hideIfNew()
    const next = draft.key + beside
    const other = live.row(next)
    const done = await draft.apply(set(set(draft.text, ['audience'], next), ['status'], 'shadow'), other?.version ?? 0)
    waits = false
    if (done) navigate(editor(next))
  }

  /** Makes a draft of what is tried in the shadow. */
  async function take() {
    const { yaml } = await ask<{ yaml: string }>('console/definition', { key: key + beside })
    draft.edit(() => remove(set(yaml, ['audience'], key), ['status']))
  }

  async function takeAway() {
    ;[asks, waits] = [undefined, true]
    if (await draft.delete(key)) navigate('#/')
    else waits = false
  }

  function onkey(e: KeyboardEvent) {
    if (e.key === 'Enter' && (e.ctrlKey || e.metaKey)) {
      e.preventDefault()
      begun()
    }
  }
</script>

<svelte:window onkeydown={onkey} />

<div class="head">
  <div class="title">
    {#if !absent}
      <h1 class="unseen">{draft.name || key || 'New audience'}</h1>
      <input class="name" aria-label="Name" value={draft.text ? draft.name : (row?.name ?? '')} placeholder={key || 'Name'} readonly={!draft.text || draft.doc.errors.length > 0} oninput={(e) => call(e.currentTarget.value)} autocomplete="off" />
    {:else}
      <h1>{draft.name || key}</h1>
    {/if}
    {#if !absent}<p class="quiet">
      <code>{draft.key || key}</code>{#if !key}, new, not applied{:else if draft.stored.version}, version {draft.stored.version}{#if draft.stored.at}, applied {when(Date.parse(draft.stored.at), live.now)}{draft.stored.by ? ` by ${draft.stored.by}` : ''}{/if}{#if row?.size !== undefined && row.status !== 'paused'}, {count(row.size, 'member')}{/if}{#if cost?.events}, <span class:dear={cost.changes > budget}>{rate(cost.changes)} entries and exits per 1,000 events</span>{/if}{/if}
    </p>{/if}
  </div>
  {#if draft.text}
    <div class="statuses" role="group" aria-label="Status" hidden={messages.all.length > 0 && status === 'active' && row?.status === 'active'}>
      {#each statuses as s (s)}<button aria-pressed={status === s} disabled={draft.doc.errors.length > 0} onclick={() => become(s)}>{s[0]!.toUpperCase() + s.slice(1)}</button>{/each}
    </div>
    {#if key && who.editor}<button class="button" onclick={() => (asks = 'delete')}>Delete</button>{/if}
    {#if recipes.length}
      <select class="button" aria-label="Start from a recipe" onchange={cook}>
        <option value="">Start from a recipe</option>
        {#each recipes as r (r.name)}<option>{r.name}</option>{/each}
      </select>
    {/if}
  {/if}
  {#if draft.stored.version}<Versions {key} {draft} />{/if}
</div>

{#each troubles as t (t)}<p class="trouble" role="alert" style:white-space="pre-line">{t}</p>{/each}
{#if rescoped}<p class="trouble" role="status">All current members exit when this becomes an audience of {nouns(draft.scope)}.</p>{/if}
{#if said}<p class="said" role="status">{said}</p>{/if}
{#if draft.theirs !== undefined}
  <section class="card theirs" aria-label="Edit conflict">
    <h2>{draft.theirs ? `${draft.theirs.by || 'Someone else'} applied version ${draft.theirs.version} while you were editing` : 'Someone else deleted this audience'}</h2>
    {#if draft.changed}<p>Your draft is kept and has not been applied.</p>{/if}
    {#if draft.theirs}<pre>{draft.theirs.yaml}</pre>{/if}
    <p class="ways">
      {#if draft.theirs}<button class="button" onclick={() => { draft.text = draft.theirs!.yaml; draft.stored = draft.theirs!; draft.theirs = undefined }}>Use their version</button>{/if}
      <button class="button" onclick={() => { draft.stored = draft.theirs ?? { yaml: '', version: 0 }; draft.theirs = undefined }}>Keep my draft{draft.theirs ? '' : ' as a new audience'}</button>
    </p>
  </section>
{/if}

{#if draft.text}
  <Definition {draft} compact={key !== ''} />
  {#if messages.all.length}<MessageEdits {messages} {draft} />{/if}
  <div class="below" class:fresh={!key} class:alone={!draft.forecast && !counting && !compared && !(key && row)}>
    {#if draft.forecast}
      <div><Outcome {draft} {key} /><Past {draft} {key} /></div>
    {:else if counting}
      <div class="card"><Loading what="Calculating the impact" /></div>
    {:else if compared}
      <Compared {...compared} at={key} take={key === compared.is && who.editor ? take : undefined} />
    {:else if key && row}
      <History {key} />
    {/if}
    {@render children()}
  </div>
{:else if !draft.trouble}
  <div class="card"><Loading /></div>
{/if}

{#if (draft.changed || messages.edited.length) && draft.text && draft.text !== template}
  <div class="bar" role="region" aria-label="Draft">
    <b>Draft</b>
    <span>
      {#if !who.editor}{who.editors.length ? `${who.editors.slice(0, 3).join(', ')} can apply it.` : 'Applying requires an editor account: usher accounts create NAME --editor'}
      {:else if down}You can apply it after the console reconnects.
      {:else if !draft.changed}The message does not change until you apply it.
      {:else}{#if messages.edited.length}<em>The message changes too.</em>{' '}{/if}{#if instead.length}<em>{instead.slice(0, 2).join(', ')}{instead.length > 2 ? `, and ${instead.length - 2} more` : ''}.</em>{' '}{/if}Memberships do not change until you apply it.{/if}
    </span>
    <button class="button" onclick={discard}>Discard</button>
    <button class="button wide" disabled={!ready || waits || !draft.changed} onclick={shadow}>Run in shadow mode</button>
    <button class="button main" disabled={!ready || waits} onclick={begun}>{key && draft.changed ? `Apply as version ${draft.stored.version + (draft.checked?.changes === 'unchanged' ? 0 : 1)}` : 'Apply'} <kbd aria-hidden="true">Ctrl ⏎</kbd></button>
  </div>
{/if}

{#if asks === 'delete'}
  <Ask title="Delete {row?.status === 'shadow' ? `the shadow ${key}` : draft.name || key}?" yes="Delete" act={takeAway} cancel={() => (asks = undefined)}>
    {#if row?.status === 'shadow'}<p>Connected tools are not affected.</p>
    {:else}<p>{row?.size ? `${people(row.size)} will exit immediately, also in connected tools.` : 'This audience has no members.'}</p>{/if}
    {#if endsMeasurement(read(draft.stored.yaml), read(''))}<p>Its lift results are discarded.</p>{/if}
    {#if row?.is.schedule?.announce}<p>Usher forgets who has had this announcement. If you launch it again, they get it again.</p>{/if}
    {#each messages.all as { stored } (stored.name)}<p>First delete its message, in the <a class="link" href={destination(stored.name)}>delivery log of {stored.name}</a>.</p>{/each}
    <Discards {key} />
  </Ask>
{:else if asks === 'announce'}
  <Announce {announcements} definitions={[draft.text]} submit={store} close={() => (asks = undefined)} />
{:else if asks === 'apply' && (restarts || admitting.length || draft.discarding.length || discarded.length || draft.failingTests.length)}
  <Ask title={restarts ? 'This ends the current measurement' : draft.discarding.length ? 'This discards imported history' : discarded.length ? 'This discards history' : draft.failingTests.length ? 'A test fails' : 'History is incomplete'} yes="Apply anyway" act={apply} cancel={() => (asks = undefined)}>
    {#if restarts}<p>Changing the holdout or the goal discards the results so far. Read the <a class="link" href="#/lift/{key}">lift report</a> first; your draft is kept.</p>{/if}
    {#each draft.failingTests as f, i (i)}<p>{inWords(f)}</p>{/each}
    {#each draft.discarding as f, i (i)}<HistoryNote finding={f} />{/each}
    {#each discarded as warning, i (i)}<HistoryNote {...warning} />{/each}
    {#each admitting as f, i (i)}<HistoryNote finding={f} />{/each}
    {@render exits()}
    {#if !draft.counted}<p role="status">The impact is still being calculated.</p>{/if}
  </Ask>
{:else if asks === 'apply' && !draft.counted}
  <Ask title="Calculating the impact" yes="Apply without waiting" act={apply} cancel={() => (asks = undefined)}>
    <p role="status">{draft.forecast ? `${number((100 * draft.forecast.done) / draft.forecast.of)}% done.` : 'Starting.'} The draft is applied afterwards, unless more than 10% of an audience would exit.</p>
    {@render exits()}
  </Ask>
{:else if asks === 'apply' && emptied.length}
  <Ask title="Many members would exit" yes="Apply anyway" act={apply} cancel={() => (asks = undefined)}>
    {@render exits()}
  </Ask>
{/if}

{#snippet exits()}
  {@const share = draft.forecast ? draft.forecast.of / draft.forecast.done : 1}
  {#each emptied as [of, m] (of)}
    <p>{draft.counted ? '' : 'Estimate: '}{number(Math.round(m.leave * share))} of {people(Math.round(m.members * share), of)} would exit <code>{of}</code>.</p>
  {/each}
{/snippet}

<style>
  .head {
    display: flex;
    flex-wrap: wrap;
    align-items: end;
    gap: 10px;
    margin-bottom: 14px;
  }
  .title {
    flex: 1 1 320px;
    min-width: 0;
  }
  h1,
  .name {
    font-size: 22px;
    font-weight: 620;
    line-height: 28px;
    overflow-wrap: anywhere;
  }
  .name {
    width: 100%;
    margin: 0 0 0 -7px;
    border: 1px solid transparent;
    border-radius: 6px;
    padding: 0 6px;
    background: none;
  }
  .name:hover {
    border-color: var(--edge);
  }
  .statuses:not([hidden]) {
    display: flex;
    border: 1px solid var(--edge);
    border-radius: 6px;
    overflow: hidden;
  }
  .statuses button {
    height: 30px;
    border: 0;
    border-left: 1px solid var(--line);
    padding: 0 12px;
    background: var(--card);
    color: var(--ink-2);
  }
  .statuses button:first-child {
    border: 0;
  }
  .statuses [aria-pressed='true'] {
    background: var(--sunk);
    color: var(--ink);
    font-weight: 620;
  }
  select {
    width: 190px;
  }
  .link {
    text-decoration: underline;
  }
  .dear {
    color: var(--attention);
    font-weight: 620;
  }
  .below {
    display: grid;
    grid-template-columns: minmax(0, 9fr) minmax(0, 5fr);
    gap: 14px;
    align-items: start;
  }
  .below.alone,
  .below.fresh {
    grid-template-columns: minmax(0, 1fr);
  }
  .below.fresh > div {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 440px), 1fr));
    gap: 0 14px;
    align-items: start;
  }
  h2 {
    font-size: 13px;
    font-weight: 620;
  }
  .trouble,
  .said {
    margin-bottom: 14px;
    border-radius: 8px;
    padding: 8px 14px;
    background: var(--attention-soft);
    color: var(--attention);
    overflow-wrap: anywhere;
  }
  .said {
    background: var(--in-soft);
    color: var(--in);
  }
  .theirs {
    margin-bottom: 14px;
    border-color: var(--attention);
    padding: 14px 18px;
  }
  .theirs h2 {
    color: var(--attention);
  }
  .theirs pre {
    max-height: 240px;
    margin: 10px 0;
    border-radius: 6px;
    padding: 10px 12px;
    background: var(--sunk);
    overflow: auto;
  }
  .ways {
    display: flex;
    flex-wrap: wrap;
    gap: 8px;
    margin-top: 10px;
  }
  .bar {
    position: fixed;
    z-index: 4;
    inset: auto 0 0;
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 8px;
    border-top: 1px solid var(--line);
    padding: 10px 20px;
    background: var(--card);
  }
  :global(main:has(.bar)) {
    padding-bottom: 80px;
  }
  .bar b {
    color: var(--draft);
    font-weight: 620;
  }
  .bar span {
    flex: 1 1 260px;
    color: var(--ink-2);
  }
  .bar em {
    color: var(--ink);
    font-style: normal;
  }
  .main kbd {
    border-color: currentColor;
    color: inherit;
  }
  @media (max-width: 899px) {
    .below {
      grid-template-columns: minmax(0, 1fr);
    }
  }
  @media (max-width: 699px) {
    :global(main:has(.bar)) {
      padding-bottom: 180px;
    }
    .bar {
      bottom: 48px;
      padding: 10px 16px;
    }
    .wide,
    .main kbd {
      display: none;
    }
  }
</style>
