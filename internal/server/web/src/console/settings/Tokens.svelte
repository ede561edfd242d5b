<script lang="ts">
  import type { Schemas } from '../api'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import Dialog from '../manage/Dialog.svelte'
  import { Polled } from '../manage/request.svelte'
  import SelectField from '../manage/SelectField.svelte'
  import Table from '../manage/Table.svelte'
  import TextField from '../manage/TextField.svelte'
  import { listAll, rest } from '../rest'
  import Remove from './Remove.svelte'
  import Secrets from './Secrets.svelte'
  import { day } from './words'

  const scopes = [
    ['lookup', 'lookup: memberships and profiles'],
    ['read', 'read: also events, traits and exports'],
    ['edit', 'edit: also change audiences'],
    ['admin', 'admin: everything'],
  ] as const
  const lifetimes = [
    ['30d', 'In 30 days'],
    ['90d', 'In 90 days'],
    ['365d', 'In a year'],
    ['', 'Never'],
  ] as const

  const tokens = new Polled(10_000, (signal) => listAll<Schemas['AuthToken']>('tokens', 'tokens', signal))
  let form = $state<{ name: string; scope: string; expiresIn: string }>()
  let created = $state.raw<Schemas['CreatedToken']>()

  async function submit() {
    created = await rest('POST', 'tokens', { ...form, expiresIn: form?.expiresIn || undefined })
    form = undefined
    await tokens.refresh()
  }
</script>

<div class="heading">
  <p class="quiet">An API token lets a program use the HTTP API.</p>
  <button class="button main" onclick={() => (form = { name: '', scope: 'lookup', expiresIn: '90d' })}>
    New token
  </button>
</div>
{#if tokens.error}<p class="warning" role="status">{tokens.error}</p>{:else if !tokens.value}<Loading />{/if}
{#if tokens.value}
  <Table label="API tokens" columns={['Name', 'Scope', 'Created', 'Expires', 'Actions']} right={['Actions']}>
    <!-- Earlier releases could store one name twice. -->
    {#each tokens.value as { name, scope, created, expires }, i (tokens.value[i - 1]?.name === name ? i : name)}
      <tr>
        <th scope="row">{name}</th>
        <td>{scope}</td>
        <td>{day(created)}</td>
        <td>
          {expires ? day(expires) : 'Never'}
          {#if expires && Date.parse(expires) <= live.now}<span class="tag bad">Expired</span>{/if}
        </td>
        <td class="right">
          <Remove verb="Revoke" collection="tokens" {name} done={() => tokens.refresh()}>
            Programs that use this token lose access within seconds. This cannot be undone.
          </Remove>
        </td>
      </tr>
    {:else}
      <tr><td class="quiet" colspan="5">No tokens yet.</td></tr>
    {/each}
  </Table>
{/if}
{#if form}
  <Dialog title="New API token" verb="Create token" {submit} close={() => (form = undefined)}>
    <TextField
      label="Name"
      hint="Letters, digits, dots, dashes and underscores."
      bind:value={form.name}
      required
      maxlength={64}
      pattern="[A-Za-z0-9][A-Za-z0-9._\-]*"
    />
    <SelectField label="Scope" bind:value={form.scope} options={scopes} />
    <SelectField label="Expires" bind:value={form.expiresIn} options={lifetimes} />
  </Dialog>
{/if}
{#if created}
  <Secrets title="API token {created.name}" secrets={{ Token: created.secret }} close={() => (created = undefined)} />
{/if}
