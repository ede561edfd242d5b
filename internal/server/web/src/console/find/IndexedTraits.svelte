<script lang="ts">
  import { onMount } from 'svelte'
  import type { Schemas } from '../api'
  import NeedsAdmin from '../manage/NeedsAdmin.svelte'
  import { Action } from '../manage/request.svelte'
  import TextField from '../manage/TextField.svelte'
  import { rest } from '../rest'
  import { who } from '../who.svelte'

  // Shows and changes the traits by which users can be found.

  let stored = $state<string>()
  let text = $state('')
  const action = new Action()

  const request = (method: 'GET' | 'PUT', body?: { traits: string[] }) =>
    action.run(async () => {
      text = stored = (await rest<Schemas['ControlAddressIndex']>(method, 'address-index', body)).traits.join(', ')
    })

  onMount(() => void request('GET'))

  function save(event: SubmitEvent) {
    event.preventDefault()
    void request('PUT', { traits: text.split(',').flatMap((name) => name.trim() || []) })
  }
</script>

<form class="card panel" aria-label="Address index" onsubmit={save}>
  {#if stored !== undefined}
    <p>{stored ? `Addresses are searched in: ${stored}.` : 'No trait is indexed, so users are found only by ID.'}</p>
    {#if who.admin}
      <TextField
        label="Indexed traits"
        hint="Up to four traits that hold an e-mail address or a phone number, separated by commas."
        placeholder="email, phone"
        bind:value={text}
      />
      <div class="actions"><button class="button" disabled={action.busy || text === stored}>Save</button></div>
    {/if}
    <NeedsAdmin to="choose the indexed traits" />
  {:else if !action.error}
    <p class="quiet">Loading…</p>
  {/if}
  {#if action.error}<p class="failure" role="alert">{action.error}</p>{/if}
</form>
