<script lang="ts">
  import { onDestroy, untrack } from 'svelte'
  import type { Schemas } from '../api'
  import { question, Refusal } from '../ask'
  import '../manage/manage.css'
  import { messageOf } from '../manage/request.svelte'
  import TextField from '../manage/TextField.svelte'
  import { rest } from '../rest'
  import { person } from '../route.svelte'
  import { short } from '../words'
  import AddressRecord from './AddressRecord.svelte'
  import IndexedTraits from './IndexedTraits.svelte'
  import { pending, search } from './search.svelte'

  // Finds a user by key or by address. An ID can look like an address, so both are tried.

  const retryAfter = 500

  let text = $state('')
  let status = $state('')
  let found = $state.raw<{ address: string; isKey: boolean; result: Schemas['AddressResult'] }>()
  let record = $state.raw<Schemas['SuppressRecord']>()
  let running: AbortController | undefined

  $effect(() => {
    const { address } = pending
    if (!address) return
    pending.address = ''
    untrack(() => void start(address))
  })
  onDestroy(() => running?.abort())

  async function start(address: string) {
    running?.abort()
    const { signal } = (running = new AbortController())
    ;[text, found, record, status] = [address, undefined, undefined, 'Searching…']
    try {
      await find(address, signal)
    } catch (error) {
      if (!signal.aborted) status = messageOf(error)
    }
  }

  async function find(address: string, signal: AbortSignal) {
    const [user, result, refusals] = await Promise.all([
      question('session', { key: address }, signal),
      matches(address, signal),
      recordOf(address, signal),
    ])
    record = refusals
    const isKey = user.seq > 0
    const users = result?.users.filter((m) => m.key !== address) ?? []
    // A user's page does not show the record, so a refusal keeps the results open.
    const refused = record?.blockedAt || record?.optOuts || record?.lists
    if (!refused && isKey && !users.length) location.hash = person(address)
    else if (!refused && !isKey && users.length === 1 && users[0]!.trusted) location.hash = person(users[0]!.key)
    else if (!result && !isKey)
      status = 'No user has this ID, and search by address is off. An administrator can switch it on below.'
    else
      [found, status] = [{ address, isKey, result: { ...result, users } }, isKey || users.length ? '' : nobody(address)]
  }

  /** Returns nothing if the record is empty. */
  async function recordOf(address: string, signal: AbortSignal) {
    const body = { addresses: [address] }
    const { records } = await rest<Schemas['AddressRecords']>('POST', 'suppressions/search', body, signal)
    return records.find((r) => Object.keys(r).length)
  }

  const nobody = (address: string) =>
    address.includes('@')
      ? 'No user has this e-mail address or ID.'
      : 'No user has this phone number or ID. Write the country code and its plus sign as they are stored.'

  /** Waits for an index that is being built. Returns nothing if no trait is indexed. */
  async function matches(address: string, signal: AbortSignal) {
    for (;;) {
      try {
        return (await question('find', { addresses: [address] }, signal)).results[0]
      } catch (error) {
        if (!(error instanceof Refusal)) throw error
        if ((error.answer as { code?: string }).code === 'not_indexed') return undefined
        if (error.status !== 503) throw error
        status = 'The address index is not ready yet, as after a restart. The search continues.'
        await new Promise((resolve) => setTimeout(resolve, retryAfter))
      }
    }
  }

  function submit(event: SubmitEvent) {
    event.preventDefault()
    searchText()
  }

  function searchText() {
    if (text.trim()) location.hash = search(text.trim())
  }
</script>

<div class="manage">
  <form class="card panel" onsubmit={submit}>
    <TextField label="E-mail address, phone number, user ID or anonymous ID" type="search" bind:value={text} />
    <div class="actions"><button class="button">Search</button></div>
    {#if status}<p role="status">{status}</p>{/if}
    {#if found && (found.isKey || found.result.users.length)}
      <ul aria-label="Matching users">
        {#if found.isKey}
          <li><a href={person(found.address)}>{short(found.address, 60)}</a> <span class="quiet">ID</span></li>
        {/if}
        {#each found.result.users as match (match.key)}
          <li>
            <a href={person(match.key)}>{short(match.key, 60)}</a>
            <span class="quiet">
              {match.trait}{match.trusted ? '' : ', set through a public key, so it may be another person’s'}
            </span>
          </li>
        {/each}
      </ul>
      {#if found.result.more || found.result.moreUntrusted}<p class="quiet">More users have this address.</p>{/if}
    {/if}
    {#if record}<AddressRecord {record} />{/if}
  </form>
  <IndexedTraits saved={searchText} />
</div>

<style>
  div.manage {
    max-width: 560px;
    margin: 12px 0 0;
  }
  li {
    border-top: 1px solid var(--line);
    padding: 8px 0;
    overflow-wrap: anywhere;
  }
  li a {
    margin-right: 6px;
  }
</style>
