<script lang="ts">
  import type { Schemas } from '../api'
  import Loading from '../Loading.svelte'
  import Dialog from '../manage/Dialog.svelte'
  import { Polled } from '../manage/request.svelte'
  import SelectField from '../manage/SelectField.svelte'
  import Table from '../manage/Table.svelte'
  import TextField from '../manage/TextField.svelte'
  import { listAll, rest } from '../rest'
  import { who } from '../who.svelte'
  import Remove from './Remove.svelte'
  import Secrets from './Secrets.svelte'
  import { day } from './words'

  const roles = [
    ['reader', 'reader: sees everything but the settings'],
    ['editor', 'editor: also changes audiences'],
    ['admin', 'admin: also destinations, sources and settings'],
  ] as const

  const list = (signal?: AbortSignal) => listAll<Schemas['AuthAccount']>('accounts', 'accounts', signal)
  const accounts = new Polled(10_000, list)
  let form = $state({ name: '', role: '', password: '', exists: false })
  let editing = $state(false)
  let generated = $state.raw<{ name: string; password: string }>()
  /** Resetting one's own account ends the session, so the password must be one that the user knows. */
  const own = $derived(form.exists && form.name === who.name)

  function edit(name: string, role: string) {
    form = { name, role, password: '', exists: !!name }
    editing = true
  }

  async function submit() {
    const name = form.name.trim()
    if (!form.exists && (await list()).some((a) => a.name === name)) throw new Error(`${name} already exists.`)
    const body = { role: form.role, password: form.password || undefined }
    const { password } = await rest<Schemas['StoredAccount']>('PUT', `accounts/${encodeURIComponent(name)}`, body)
    editing = false
    if (password) generated = { name, password }
    await accounts.refresh()
  }
</script>

<div class="heading">
  <p class="quiet">An account signs in to this console with a password.</p>
  <button class="button main" onclick={() => edit('', 'reader')}>New account</button>
</div>
{#if accounts.error}<p class="warning" role="status">{accounts.error}</p>{:else if !accounts.value}<Loading />{/if}
{#if accounts.value}
  <Table label="Accounts" columns={['Name', 'Role', 'Password set', 'Actions']} right={['Actions']}>
    {#each accounts.value as { name, role, created } (name)}
      <tr>
        <th scope="row">
          {name}
          {#if name === who.name}<span class="tag">you</span>{/if}
        </th>
        <td>{role}</td>
        <td>{day(created)}</td>
        <td class="right">
          <button class="button small" aria-label="Reset {name}" onclick={() => edit(name, role)}>Reset</button>
          {#if name !== who.name}
            <Remove verb="Remove" collection="accounts" {name} done={() => accounts.refresh()}>
              The account is signed out and can no longer sign in.
            </Remove>
          {/if}
        </td>
      </tr>
    {:else}
      <tr><td class="quiet" colspan="4">No accounts. Single sign-on users are not listed.</td></tr>
    {/each}
  </Table>
{/if}
{#if editing}
  <Dialog
    title={form.exists ? `Reset ${form.name}` : 'New account'}
    verb={form.exists ? 'Reset account' : 'Create account'}
    {submit}
    close={() => (editing = false)}
  >
    {#if form.exists}
      <p>This replaces the role and the password, and signs {own ? 'you' : 'the account'} out.</p>
    {:else}
      <TextField label="Name" bind:value={form.name} required />
    {/if}
    <SelectField label="Role" bind:value={form.role} options={roles} disabled={own} />
    <TextField
      label="Password"
      hint="At least 12 characters.{own ? '' : ' Leave empty to generate one.'}"
      type="password"
      autocomplete="new-password"
      minlength={12}
      required={own}
      bind:value={form.password}
    />
  </Dialog>
{/if}
{#if generated}
  <Secrets
    title="Account {generated.name}"
    secrets={{ Password: generated.password }}
    close={() => (generated = undefined)}
  />
{/if}
