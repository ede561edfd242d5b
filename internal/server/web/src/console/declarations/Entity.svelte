<script lang="ts">
  import Editor from '../attributes/Editor.svelte'
  import '../manage/manage.css'
  import SelectField from '../manage/SelectField.svelte'
  import TextField from '../manage/TextField.svelte'
  import { noun } from '../nouns'
  import { route } from '../route.svelte'
  import { catalog } from '../rule/catalog.svelte'
  import type { Draft } from '../rule/draft.svelte'
  import Findings from '../rule/Findings.svelte'
  import { plain, remove, set } from '../rule/text'

  /** Creates or edits an entity. */
  const name = route.of
  let typed = $state('')

  const eventsOf = (draft: Draft) => [plain(draft.doc, ['events']) ?? []].flat().map(String)

  /** An empty value removes its key. */
  function put(draft: Draft, key: string, value: string | boolean | string[]) {
    const empty = !value || (Array.isArray(value) && value.length === 0)
    draft.edit((text) => (empty ? remove(text, [key]) : set(text, [key], value)))
  }

  function setOwned(draft: Draft, owned: boolean) {
    put(draft, 'owned', owned)
    put(draft, 'created_by', owned && (eventsOf(draft).find((event) => !event.endsWith('*')) ?? ''))
  }

  /** A list of events is shown with commas, and stays a list. */
  function setCreatedBy(draft: Draft, text: string) {
    put(draft, 'created_by', text && Array.isArray(plain(draft.doc, ['created_by'])) ? text.split(',') : text)
  }

  function add(event: SubmitEvent, draft: Draft) {
    event.preventDefault()
    if (typed.trim()) put(draft, 'events', [...new Set([...eventsOf(draft), typed.trim()])])
    typed = ''
  }

  /** Suggests the paths of an id: the events' properties, those named like one first. */
  function idsOf(events: string[]): string[] {
    const names = events.flatMap((event) => catalog.propertiesOf('event', event)).map((p) => p.name)
    return [...new Set([...names.filter((n) => /id$/i.test(n)), 'context.groupId', ...names])]
  }
</script>

<Editor kind="entity" {name}>
  {#snippet form(draft)}
    {@const events = eventsOf(draft)}
    {@const one = noun(String(plain(draft.doc, ['entity']) || 'entity'))}
    {@const stored = draft.stored.version > 0}
    <div class="manage">
      <div class="panel">
        <p>Each {one} gets a copy of its events, and has its own traits and audiences.</p>
        <form class="actions" onsubmit={(e) => add(e, draft)}>
          <TextField label="Event" bind:value={typed} list="entity-events" placeholder="A name, or a prefix and *" />
          <button class="button">Add event</button>
        </form>
        <datalist id="entity-events">
          {#each catalog.names('event') as event (event)}<option value={event}></option>{/each}
        </datalist>
        {#each events as event, i (i)}
          {@const others = events.filter((e) => e !== event)}
          <p class="heading">
            <b>{event}</b>
            <button class="button small" aria-label="Remove {event}" onclick={() => put(draft, 'events', others)}>
              Remove
            </button>
          </p>
        {/each}
        <div class="fields">
          <TextField
            label="Identified by"
            hint="The property of these events that holds the ID. It cannot change later."
            bind:value={() => String(plain(draft.doc, ['id']) ?? ''), (id) => put(draft, 'id', id)}
            list="entity-ids"
          />
          <SelectField
            label="Belongs to"
            hint="Messages about an owned {one} reach its owner. This cannot change later."
            bind:value={() => (plain(draft.doc, ['owned']) ? 'owner' : ''), (to) => setOwned(draft, to !== '')}
            options={[
              ['', 'Several users, like an account'],
              ['owner', 'One user, like an order'],
            ]}
            disabled={stored}
          />
          {#if plain(draft.doc, ['owned'])}
            <TextField
              label="Created by"
              hint="The user who sends this event becomes the owner of the {one}."
              bind:value={() => String(plain(draft.doc, ['created_by']) ?? ''), (to) => setCreatedBy(draft, to)}
              list="entity-events"
            />
          {/if}
        </div>
        <datalist id="entity-ids">
          {#each idsOf(events) as id (id)}<option value={id}></option>{/each}
        </datalist>
        <label class="check">
          <input
            type="checkbox"
            bind:checked={() => plain(draft.doc, ['groups']) === true, (on) => put(draft, 'groups', on)}
          />Group calls set its traits
        </label>
        <Findings {draft} findings={draft.checked?.findings ?? []} />
      </div>
    </div>
  {/snippet}
</Editor>

<style>
  form.actions {
    align-items: end;
  }
</style>
