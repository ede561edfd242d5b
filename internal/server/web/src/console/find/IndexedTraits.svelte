<script lang="ts">
  import { onMount } from 'svelte'
  import type { Schemas } from '../api'
  import { type Channel, listChannels } from '../destinations/channel'
  import NeedsAdmin from '../manage/NeedsAdmin.svelte'
  import { Action } from '../manage/request.svelte'
  import TextField from '../manage/TextField.svelte'
  import { rest } from '../rest'
  import { who } from '../who.svelte'

  // Shows and changes the traits by which users can be found.

  let { saved }: { saved: () => void } = $props()

  let channels = $state.raw<Channel[]>([])
  let stored = $state<string>()
  let text = $state('')
  const action = new Action()

  const traitsIn = (list = ''): string[] => list.split(',').flatMap((name) => name.trim() || [])

  /** The channels' addresses that a search misses. Nobody searches for a push token. */
  const unindexed = $derived(
    new Set(
      channels.filter((c) => c.to !== 'fcm' && !traitsIn(stored).includes(c.address.trait)).map((c) => c.address.trait),
    ),
  )

  const request = (method: 'GET' | 'PUT', body?: { traits: string[] }) =>
    action.run(async () => {
      text = stored = (await rest<Schemas['ControlAddressIndex']>(method, 'address-index', body)).traits.join(', ')
      if (method === 'PUT') saved()
    })

  onMount(async () => {
    void request('GET')
    channels = await listChannels().catch(() => []) // they only give a hint
  })

  function save(event: SubmitEvent) {
    event.preventDefault()
    void request('PUT', { traits: traitsIn(text) })
  }
</script>

<form class="card panel" aria-label="Address index" onsubmit={save}>
  {#if stored !== undefined}
    <p>{stored ? `Addresses are searched in: ${stored}.` : 'No trait is indexed, so users are found only by ID.'}</p>
    {#each unindexed as trait (trait)}
      <p>
        A channel sends to the trait <code>{trait}</code>. A search covers it only once it is indexed.
      </p>
    {/each}
    {#if who.admin}
      <TextField
        label="Indexed traits"
        hint="Up to four traits that hold an e-mail address or a phone number, separated by commas."
        placeholder="email, phone"
        bind:value={text}
      />
      <div class="actions"><button class="button" disabled={action.busy || text === stored}>Save</button></div>
    {/if}
    <NeedsAdmin to="choose the indexed traits, on this page or with the command “usher find --index”" />
  {:else if !action.error}
    <p class="quiet">Loading…</p>
  {/if}
  {#if action.error}<p class="failure" role="alert">{action.error}</p>{/if}
</form>
