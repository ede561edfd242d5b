<script lang="ts" generics="T extends Form">
  import type { Snippet } from 'svelte'
  import type { Schemas } from '../api'
  import { live } from '../live.svelte'
  import { debounced, Latest } from '../manage/request.svelte'
  import SelectField from '../manage/SelectField.svelte'
  import TextField from '../manage/TextField.svelte'
  import { listAll } from '../rest'
  import SecretForm from '../settings/SecretForm.svelte'
  import { secretReference } from '../settings/words'
  import { type Form, needsURL, transitionChoices } from './form'
  import Rows from './Rows.svelte'
  import { hostsOf, presets } from './words'

  /** The form of a destination or a channel: its connection, then `children`. `named` fixes the name. */
  let {
    form = $bindable(),
    named,
    submit,
    children,
  }: { form: T; named: boolean; submit: () => void; children: Snippet } = $props()

  const before = { ...form }
  let storing = $state(false)
  const secrets = new Latest<Schemas['ListedSecret'][]>()
  const http = $derived(form.to === 'http')
  const exampleSecret = $derived(secretReference(http ? 'signing' : form.to))

  /** A body format belongs to one preset. */
  function setPreset(to: string) {
    form.to = to
    form.body = to === before.to ? before.body : ''
  }

  $effect(() => {
    if (!storing) return debounced(secrets, async (signal) => listAll('secrets', 'secrets', signal))
  })

  function useSecret(name: string) {
    form[http ? 'secret' : 'credentials'] = secretReference(name)
    storing = false
  }

  function onsubmit(event: SubmitEvent) {
    event.preventDefault()
    submit()
  }
</script>

<form class="manage" {onsubmit}>
  <section class="card panel" aria-label="Connection">
    <div class="fields">
      <TextField
        label="Name"
        hint="Letters, digits and dashes."
        bind:value={form.name}
        required
        pattern="[A-Za-z0-9][A-Za-z0-9\-]*"
        maxlength={64}
        disabled={named}
      />
      <SelectField label="Send to" bind:value={() => form.to, setPreset} options={presets} />
      {#if http}
        <TextField
          label="Signing secret"
          hint="Optional."
          bind:value={form.secret}
          placeholder={exampleSecret}
          list="secrets"
        />
      {:else}
        <TextField
          label="Credentials"
          hint="Select “Store a secret” and paste the API key."
          bind:value={form.credentials}
          placeholder={exampleSecret}
          list="secrets"
          required
        />
      {/if}
      <TextField
        label="URL"
        wide
        hint={needsURL(form) ? '' : "Optional. The default is the vendor's."}
        bind:value={form.url}
        required={needsURL(form)}
        placeholder="https://"
      />
    </div>
    <datalist id="secrets">
      {#each (secrets.value ?? []).filter((s) => s.type === 'destination') as { name, hosts } (name)}
        <option value={secretReference(name)}>{hosts.join(', ')}</option>
      {/each}
    </datalist>
    <div class="actions">
      <button type="button" class="button" onclick={() => (storing = true)}>Store a secret</button>
    </div>
    <Rows bind:rows={form.headers} noun="Header" choices={transitionChoices} first="text" />
  </section>
  {@render children()}
  <datalist id="user-audience-keys">
    {#each (live.rows ?? []).filter((row) => !('scope' in row.is)).slice(0, 200) as row (row.key)}
      <option value={row.key}>{row.name}</option>
    {/each}
  </datalist>
</form>
{#if storing}
  <SecretForm
    name={form.name || (http ? '' : form.to)}
    hosts={hostsOf(form.to, form.url)}
    done={useSecret}
    close={() => (storing = false)}
  />
{/if}
