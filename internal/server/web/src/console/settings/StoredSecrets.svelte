<script lang="ts">
  import type { Schemas } from '../api'
  import Loading from '../Loading.svelte'
  import { Polled } from '../manage/request.svelte'
  import Table from '../manage/Table.svelte'
  import { listAll } from '../rest'
  import { sentence } from '../words'
  import Remove from './Remove.svelte'
  import SecretForm from './SecretForm.svelte'
  import { day, secretReference } from './words'

  const secrets = new Polled(10_000, (signal) => listAll<Schemas['ListedSecret']>('secrets', 'secrets', signal))
  let form = $state.raw<{ name?: string; hosts?: string[]; connection?: boolean; replaces?: boolean }>()

  async function done() {
    await secrets.refresh()
    form = undefined
  }
</script>

<div class="heading">
  <p class="quiet">Destinations and sources use these secrets. Nobody can read a value back.</p>
  <div class="actions">
    <button class="button" onclick={() => (form = { connection: true })}>New connection</button>
    <button class="button main" onclick={() => (form = {})}>New secret</button>
  </div>
</div>
{#if secrets.error}<p class="warning" role="status">{secrets.error}</p>{/if}
{#if secrets.value}
  {#each secrets.value as { name, problem } (name)}
    {#if problem}<p class="warning">{sentence(problem)}</p>{/if}
  {/each}
  <Table label="Secrets" columns={['Reference', 'Sent only to', 'Used by', 'Stored', 'Actions']} right={['Actions']}>
    {#each secrets.value as { name, type, hosts, usedBy, updated, problem } (name)}
      {@const connection = type !== 'destination'}
      <tr>
        <th scope="row">
          <code>{secretReference(name)}</code>
          {#if problem}<span class="tag bad">Unreadable</span>{/if}
        </th>
        <td>{hosts.join(', ')}{connection ? ` (${type})` : ''}</td>
        <td>{usedBy.map((user) => user.replace(/^\w+\//, '')).join(', ') || 'Nothing'}</td>
        <td>{day(updated)}</td>
        <td class="right">
          <button
            class="button small"
            aria-label="Replace {name}"
            onclick={() => (form = { name, hosts, connection, replaces: true })}
          >
            Replace
          </button>
          <Remove verb="Delete" collection="secrets" {name} done={() => secrets.refresh()}>
            Only a secret that nothing uses can be deleted. This cannot be undone.
          </Remove>
        </td>
      </tr>
    {:else}
      <tr><td class="quiet" colspan="5">No secrets yet.</td></tr>
    {/each}
  </Table>
{:else if !secrets.error}
  <Loading />
{/if}
{#if form}<SecretForm {...form} {done} close={() => (form = undefined)} />{/if}
