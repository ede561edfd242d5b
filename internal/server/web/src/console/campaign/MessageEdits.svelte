<script lang="ts">
  import type { Schemas } from '../api'
  import { live } from '../live.svelte'
  import { debounced, Latest } from '../manage/request.svelte'
  import type { Draft } from '../rule/draft.svelte'
  import { inWords } from '../rule/findings'
  import { plain, remove, same, set } from '../rule/text'
  import { who } from '../who.svelte'
  import { announcementProblem, datesOf, maxAgeOf } from './dates'
  import Message from './Message.svelte'
  import type { MessageDrafts } from './messages.svelte'
  import { definitionOf } from './original.svelte'
  import { adviceFor, dryRun } from './plan'
  import { newAttributes } from './recipient.svelte'
  import Schedule from './Schedule.svelte'

  /** Edits a campaign's messages, and has the node check them against the draft of its rule. */
  let { messages, draft }: { messages: MessageDrafts; draft: Draft } = $props()

  const review = new Latest<Schemas['ChangeResult'] | undefined>()
  const carried = $derived(draft.doc.errors.length ? [] : Object.keys(plain(draft.doc, ['carry']) ?? {}))
  const edited = $derived(messages.edited.length > 0)
  const storedDates = $derived(datesOf(definitionOf(draft.stored.yaml)))
  const dates = $derived(draft.doc.errors.length ? storedDates : datesOf(definitionOf(draft.text)))
  const datesProblem = $derived(announcementProblem(dates, live.now, storedDates))
  const hours = $derived(messages.all[0]?.channel.send_during)
  const advice = $derived(hours && adviceFor(draft.checked, draft.key))
  const hidesFromPages = $derived(
    !draft.doc.errors.length && !!plain(draft.doc, ['holdout']) && plain(draft.doc, ['public']) !== false,
  )
  /** The builder shows the warnings about the rule. */
  const warnings = $derived(
    (edited ? (review.value?.findings ?? []) : []).filter(
      (f) => f.severity === 'warning' && !draft.checked?.findings.some((shown) => shown.message === f.message),
    ),
  )

  const changedRule = () => (draft.changed && draft.checked?.changes ? draft.text : '')

  /** Joins some messages with the unsaved definitions that they need. */
  const withDefinitions = (rule: string, texts: string[]) =>
    [rule, ...newAttributes(messages.all.flatMap((m) => m.rows)), ...texts].filter(Boolean).join('\n---\n')

  async function check(rule: string, signal: AbortSignal) {
    const texts = messages.edits().map((edit) => edit.text)
    if (!texts.length || !who.editor) return undefined
    return dryRun(withDefinitions(rule, texts), signal)
  }

  $effect(() => {
    void messages.all.map((m) => [m.stored, m.neededAge, $state.snapshot(m.rows)])
    const rule = changedRule()
    return debounced(review, (signal) => check(rule, signal))
  })

  $effect(() => {
    const needed = same(dates, storedDates) ? undefined : maxAgeOf(dates)
    for (const message of messages.all) message.neededAge = needed
  })

  $effect(() => {
    messages.problem = datesProblem || (edited ? review.error : '')
  })
</script>

<div class="manage edits">
  {#if hidesFromPages}
    <p class="notice">
      Your site can read this audience, so people who are held out also miss what it shows to members, such as a banner.
      To hold back only a message, remove the holdout, and <a href="#/launch/{draft.key}">
        launch a campaign from this audience
      </a>.
    </p>
  {/if}
  {#if advice === 'copy'}
    <div class="notice heading">
      This rule ignores the channel’s sending hours. A person who enters and exits at night gets no message, but that
      entry still counts towards any frequency cap.
      <button class="button" onclick={() => draft.edit((text) => set(text, ['enter_during'], hours))}>
        Use the channel’s sending hours
      </button>
    </div>
  {:else if advice === 'short' && draft.doc.has('enter_during')}
    <div class="notice heading">
      People can stop matching this rule before its sending hours begin. You can remove those hours: the channel still
      sends only during its own.
      <button class="button" onclick={() => draft.edit((text) => remove(text, ['enter_during']))}>
        Remove the rule’s sending hours
      </button>
    </div>
  {/if}
  {#each messages.all as message (message.stored.name)}
    {@const { theirs, stored, channel } = message}
    {#if theirs}
      <section class="card panel" aria-label="Message conflict">
        <h2>{theirs.by || 'Someone else'} changed the message while you were editing</h2>
        <p>Your draft is kept and has not been applied.</p>
        <pre>{theirs.text}</pre>
        <p class="actions">
          <button class="button" onclick={() => message.reset(theirs)}>Use their message</button>
          <button class="button" onclick={() => message.rebase(theirs)}>Keep my message</button>
        </p>
      </section>
    {/if}
    {#if messages.all.length > 1}<h2>{stored.name}, on {channel.channel}</h2>{/if}
    {#if !draft.doc.errors.length}<div class="card panel"><Schedule yaml={draft.text} {channel} /></div>{/if}
    <Message
      {channel}
      {carried}
      bind:rows={message.rows}
      draft={() => withDefinitions(changedRule(), [message.text()])}
    />
  {/each}
  {#if messages.problem}
    <p class="failure" role="alert">{messages.problem}</p>
  {:else}
    {#each warnings as warning, i (i)}<p class="warning">{inWords(warning)}</p>{/each}
  {/if}
</div>

<style>
  .edits {
    margin-bottom: 14px;
  }
  section.card {
    border-color: var(--attention);
  }
  section h2 {
    color: var(--attention);
  }
</style>
