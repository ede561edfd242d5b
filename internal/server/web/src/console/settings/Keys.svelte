<script lang="ts">
  import type { Schemas } from '../api'
  import Loading from '../Loading.svelte'
  import { Polled } from '../manage/request.svelte'
  import Table from '../manage/Table.svelte'
  import { listAll, rest } from '../rest'
  import { number } from '../words'
  import KeyForm from './KeyForm.svelte'
  import Remove from './Remove.svelte'
  import Secrets from './Secrets.svelte'
  import { day, keySwitches } from './words'

  type Key = Schemas['WriteKey']

  const keys = new Polled(10_000, (signal) => listAll<Key>('keys', 'keys', signal))
  const first = new Polled(60_000, (signal) => rest<Schemas['KeyList']>('GET', 'keys?limit=1', undefined, signal))
  const error = $derived(keys.error || first.error)
  let notes = $state.raw<string[]>([])
  let editing = $state.raw<{ key?: Key }>()
  let created = $state.raw<Schemas['CreatedKey']>()

  async function saved(key: Key | Schemas['CreatedKey']) {
    await keys.refresh()
    editing = undefined
    created = 'secret' in key ? key : undefined
    notes = (key.notes ?? []).map((note) => `${key.name}: ${note}`)
  }

  function optionsOf(key: Key): string {
    const on: string[] = keySwitches.filter(([option]) => key[option]).map(([, , short]) => short)
    if (key.background) on.push(`Background: ${key.background.join(', ')}`)
    return on.join(' · ')
  }
</script>

<div class="heading">
  <p class="quiet">A write key lets a site, an app or a server send events to the gateway.</p>
  <button class="button main" onclick={() => (editing = {})}>New write key</button>
</div>
{#each notes as note (note)}<p class="warning" role="status">{note}</p>{/each}
{#if error}<p class="warning" role="status">{error}</p>{:else if !keys.value}<Loading />{/if}
{#if keys.value}
  <Table
    label="Write keys"
    columns={['Name', 'Type', 'Origins', 'Options', 'Rate limit', 'Created', 'Actions']}
    right={['Actions']}
  >
    <!-- Earlier releases could store one name twice. -->
    {#each keys.value as key, i (keys.value[i - 1]?.name === key.name ? i : key.name)}
      <tr>
        <th scope="row">{key.name}</th>
        <td>{key.public ? 'Public' : 'Server'}</td>
        <td class="wraps">{key.origins?.join(', ') || 'All'}</td>
        <td class="wraps">{optionsOf(key)}</td>
        <td>{key.rate ? `${number(key.rate)}/s` : 'None'}</td>
        <td>{day(key.created)}</td>
        <td class="right">
          <button class="button small" aria-label="Edit {key.name}" onclick={() => (editing = { key })}>Edit</button>
          <Remove verb="Revoke" collection="keys" name={key.name} done={() => keys.refresh()}>
            Every gateway refuses events with this key from now on. This cannot be undone.
          </Remove>
        </td>
      </tr>
    {:else}
      <tr><td class="quiet" colspan="7">No write keys yet.</td></tr>
    {/each}
  </Table>
{/if}
{#if editing && first.value}
  <KeyForm key={editing.key} defaults={first.value.defaults} {saved} close={() => (editing = undefined)} />
{/if}
{#if created}
  <Secrets
    title="Write key {created.name}"
    secrets={{ 'Write key': created.key, 'Secret for signing visitor tokens': created.secret }}
    close={() => (created = undefined)}
  />
{/if}
