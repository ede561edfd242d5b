<script lang="ts">
  import { untrack } from 'svelte'
  import type { Schemas } from '../api'
  import { getChannel } from '../destinations/channel'
  import { documentOf, formOf } from '../destinations/form'
  import { destination } from '../destinations/words'
  import Loading from '../Loading.svelte'
  import { readFields, textOf, withChanges } from '../manage/document'
  import { Action } from '../manage/request.svelte'
  import { putResource, type Resource } from '../manage/resource'
  import { rest } from '../rest'
  import { navigateWhileShown } from '../route.svelte'
  import Message from './Message.svelte'

  /** Edits the fields of a launched campaign. */
  let { stored }: { stored: Resource } = $props()

  const { name, text, spec } = untrack(() => stored)
  const before = formOf(readFields(text))
  let form = $state(structuredClone(before))
  const saving = new Action()
  const navigate = navigateWhileShown()
  const loading = Promise.all([
    getChannel(textOf(spec.channel)),
    rest<Schemas['StoredDefinition']>('GET', `definitions/${before.audience}`),
  ])
  const draft = () => withChanges(text, documentOf(before), documentOf(form))

  async function save() {
    await putResource('destination', name, draft(), stored)
    navigate(destination(name))
  }
</script>

<h1>Edit {name}</h1>
{#await loading}
  <Loading />
{:then [channel, { definition }]}
  <Message {channel} carried={Object.keys(definition.carry ?? {})} bind:rows={form.map} {draft} />
{:catch error}
  <p class="warning" role="status">{error.message}</p>
{/await}
{#if saving.error}<p class="failure" role="alert">{saving.error}</p>{/if}
<div class="actions">
  <button class="button main" disabled={saving.busy} onclick={() => saving.run(save)}>Save</button>
  <a class="button" href={destination(name)}>Cancel</a>
</div>
