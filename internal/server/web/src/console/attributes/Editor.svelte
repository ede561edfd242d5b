<script lang="ts">
  import { onMount, type Snippet } from 'svelte'
  import type { Schemas } from '../api'
  import { keepAsking } from '../ask'
  import { drafts } from '../drafts'
  import Loading from '../Loading.svelte'
  import { noun } from '../nouns'
  import { rest } from '../rest'
  import { navigateWhileShown } from '../route.svelte'
  import Ask from '../rule/Ask.svelte'
  import { catalog } from '../rule/catalog.svelte'
  import Definition from '../rule/Definition.svelte'
  import { discardedHistory } from '../rule/discarded'
  import Discards from '../rule/Discards.svelte'
  import { inWords } from '../rule/findings'
  import { Draft } from '../rule/draft.svelte'
  import HistoryNote from '../rule/HistoryNote.svelte'
  import { plain, read, set } from '../rule/text'
  import Versions from '../rule/Versions.svelte'
  import { who } from '../who.svelte'
  import { found } from '../words'

  /** Creates an attribute, an entity or a cap, or edits the one with a name. `form` replaces the sentence. */
  let { kind, name, form }: { kind: 'attribute' | 'entity' | 'cap'; name: string; form?: Snippet<[Draft]> } = $props()

  const kinds = {
    attribute: {
      view: 'attributes',
      list: ['Attributes', '#/attributes'],
      template: 'attribute: new_attribute\nvalue:\n',
      changing: 'Audiences that use this attribute are evaluated again, so users may enter or exit them.',
      deleting: 'Its values disappear from profiles and pages. An attribute that a definition uses cannot be deleted.',
    },
    entity: {
      view: 'entities',
      list: ['Audiences', '#/audiences'],
      template: 'entity: account\n',
      changing: 'The change affects the events that arrive from now on. Earlier ones are not copied again.',
      deleting:
        'The history and traits of every entity of this kind are deleted. An entity that a definition uses cannot be deleted.',
    },
    cap: {
      view: 'caps',
      list: ['Audiences', '#/audiences'],
      template: 'cap: messages\nmax_entries: {count: 2, within: 7d}\naudiences:\n',
      changing: 'If you loosen the cap, those whom it kept out may now enter its audiences and get messages.',
      deleting: 'Those whom the cap kept out can then enter its audiences and get messages.',
    },
  }
  const { view, list, template, changing, deleting } = $derived(kinds[kind])
  const prefix = $derived(`${kind}:`)
  const draft = new Draft()
  const navigate = navigateWhileShown()
  const key = $derived(prefix + name)
  const ready = $derived(who.editor && draft.changed && draft.kind === kind && draft.checked?.changes !== undefined)
  let asks = $state<'apply' | 'delete'>()
  let waits = $state(false)
  let user = $state('')
  let lookedUp = $state('')

  onMount(() => {
    const begun = drafts.get(key)
    if (begun) [draft.text, draft.stored] = [begun.text, begun.stored]
    else if (name) void draft.load(key)
    else draft.text = template
    return keepAsking(5000, (signal) => catalog.look(signal))
  })

  $effect(() => {
    if (draft.changed && draft.text !== template) drafts.set(key, { text: draft.text, stored: draft.stored })
    else if (draft.text) drafts.delete(key)
  })

  $effect(() => (draft.text ? draft.judge() : undefined))

  function askOrApply(): void {
    if (name || draft.failingTests.length) asks = 'apply'
    else void apply()
  }

  async function apply() {
    ;[asks, waits, lookedUp] = [undefined, true, '']
    const [text, draftKey] = [draft.text, key]
    const done = await draft.apply(text)
    waits = false
    if (!done) return
    draft.stored = { yaml: text, version: done.version }
    drafts.delete(draftKey)
    navigate(`#/${view}/${done.audience.slice(prefix.length)}`)
  }

  async function remove() {
    asks = undefined
    const draftKey = key
    if (!(await draft.delete(key))) return
    drafts.delete(draftKey)
    navigate(list[1]!)
  }

  /** Resolves a conflict: the draft becomes an edit of their version, or is replaced by it. */
  function rebase(keepDraft: boolean) {
    draft.stored = draft.theirs ?? { yaml: '', version: 0 }
    if (!keepDraft) draft.text = draft.stored.yaml
    draft.theirs = undefined
  }

  const spelled = (typed: string) =>
    typed.toLowerCase().replace(/[^a-z0-9]/g, (c) => (c === '_' || kind === 'attribute' ? '_' : '-'))

  const keyOf = (id: string) => (!draft.scope || id.startsWith(`${draft.scope}:`) ? id : `${draft.scope}:${id}`)

  async function lookUp(event: SubmitEvent) {
    event.preventDefault()
    try {
      const profile = await rest<Schemas['MembershipProfile']>(
        'GET',
        `profiles/${encodeURIComponent(keyOf(user.trim()))}`,
      )
      const value = profile.attributes?.[name]
      const listsRows = value !== undefined && plain(read(draft.stored.yaml), ['value', 'model']) !== undefined
      lookedUp = listsRows ? found(value) : (JSON.stringify(value) ?? 'No value.')
      if (profile.inexact?.includes(name)) lookedUp += ' (inexact: some events may be missing)'
    } catch (error) {
      lookedUp = (error as Error).message
    }
  }
</script>

<div class="head">
  <div class="title">
    <a class="quiet" href={list[1]}>{list[0]}</a>
    <h1 class:unseen={!name}>{name || `New ${kind}`}</h1>
    {#if !name}
      <input
        aria-label="Name"
        value={draft.key.slice(prefix.length)}
        oninput={(e) => draft.edit((t) => set(t, [kind], spelled(e.currentTarget.value)))}
        autocomplete="off"
        spellcheck="false"
      />
    {/if}
  </div>
  {#if draft.stored.version}
    {#if who.editor}<button class="button" onclick={() => (asks = 'delete')}>Delete</button>{/if}
    <Versions {key} {draft} />
  {/if}
  {#if draft.text}
    <button class="button" disabled={!draft.changed} onclick={() => (draft.text = draft.stored.yaml || template)}>
      Discard
    </button>
    <button class="button main" disabled={!ready || waits} onclick={askOrApply}>Apply</button>
  {/if}
</div>

{#if draft.trouble}<p class="trouble" role="alert">{draft.trouble}</p>{/if}
{#if !who.editor}<p class="trouble">Applying requires an editor account.</p>{/if}
{#if draft.theirs !== undefined}
  <section class="trouble" aria-label="Edit conflict">
    <p>Your change was not applied: {draft.theirs ? 'another version is stored.' : `the ${kind} was deleted.`}</p>
    {#if draft.theirs}
      <pre>{draft.theirs.yaml}</pre>
      <button class="button" onclick={() => rebase(false)}>Use that version</button>
    {/if}
    <button class="button" onclick={() => rebase(true)}>Keep my draft</button>
  </section>
{/if}

{#snippet controls()}{@render form?.(draft)}{/snippet}

{#if draft.text}
  <Definition {draft} compact={name !== ''} children={form && controls} />
{:else if !draft.trouble}
  <Loading />
{/if}

{#if draft.stored.version && kind === 'attribute'}
  <form class="card" onsubmit={lookUp}>
    <label>
      The active version's value for {noun(draft.scope)} <input bind:value={user} required autocomplete="off" />
    </label>
    <button class="button">Look up</button>
    <output class="mono">{lookedUp}</output>
  </form>
{/if}

{#snippet failingTests()}
  {#each draft.failingTests as f, i (i)}
    <p>{inWords(f)}</p>
  {/each}
{/snippet}

{#if asks === 'delete'}
  <Ask title="Delete {name}?" yes="Delete" act={remove} cancel={() => (asks = undefined)}>
    <p>{deleting}</p>
    <Discards {key} />
  </Ask>
{:else if asks === 'apply' && !name}
  <Ask title="A test fails" yes="Apply anyway" act={apply} cancel={() => (asks = undefined)}>
    {@render failingTests()}
  </Ask>
{:else if asks === 'apply'}
  <Ask title="Change {name}?" yes="Apply the change" act={apply} cancel={() => (asks = undefined)}>
    <p>{changing}</p>
    {@render failingTests()}
    {#each discardedHistory(draft) as warning, i (i)}
      <HistoryNote {...warning} />
    {/each}
    {#each draft.discarding as f, i (i)}
      <HistoryNote finding={f} />
    {/each}
  </Ask>
{/if}

<style>
  .head,
  form {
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
  .title input {
    display: block;
    max-width: 100%;
    font-size: 22px;
    font-weight: 620;
    line-height: 28px;
    overflow-wrap: anywhere;
  }
  input {
    height: 32px;
    border: 1px solid var(--edge);
    border-radius: 6px;
    padding: 0 8px;
    background: var(--page);
  }
  form {
    align-items: center;
    padding: 14px 18px;
  }
  label input {
    margin-left: 6px;
  }
  output {
    overflow-wrap: anywhere;
  }
  .trouble {
    margin-bottom: 14px;
    border-radius: 8px;
    padding: 8px 14px;
    background: var(--attention-soft);
    color: var(--attention);
    overflow-wrap: anywhere;
  }
  pre {
    white-space: pre-wrap;
  }
</style>
