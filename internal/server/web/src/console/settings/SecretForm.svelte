<script lang="ts">
  import { untrack } from 'svelte'
  import type { Schemas } from '../api'
  import Dialog from '../manage/Dialog.svelte'
  import TextField from '../manage/TextField.svelte'
  import { listAll, rest } from '../rest'

  /** Stores a destination's secret or a source's connection. With `replaces`, `name` is a stored one. */
  let {
    name = '',
    hosts = [],
    connection = false,
    replaces = false,
    done,
    close,
  }: {
    name?: string
    hosts?: string[]
    connection?: boolean
    replaces?: boolean
    done: (name: string, type: string) => unknown
    close: () => void
  } = $props()

  const form = $state(untrack(() => ({ name, hosts: hosts.join(', '), value: '' })))
  const noun = $derived(connection ? 'connection' : 'secret')

  async function submit() {
    const taken = replaces ? [] : await listAll<Schemas['ListedSecret']>('secrets', 'secrets')
    if (taken.some((s) => s.name === form.name)) {
      throw new Error(`A secret named ${form.name} exists. Choose another name, or replace it in Settings.`)
    }
    const use = connection ? { connection } : { hosts: form.hosts.split(/[\s,]+/).filter(Boolean) }
    const stored = await rest<Schemas['SecretInfo']>('PUT', `secrets/${encodeURIComponent(form.name)}`, {
      value: form.value,
      ...use,
    })
    await done(stored.name, stored.type)
  }
</script>

<Dialog title={replaces ? `Replace ${name}` : `New ${noun}`} verb="Store {noun}" {submit} {close}>
  {#if !replaces}
    <TextField
      label={connection ? 'Connection name' : 'Secret name'}
      hint="Letters, digits, dashes and underscores."
      bind:value={form.name}
      required
      maxlength={64}
      pattern="[A-Za-z0-9][A-Za-z0-9_\-]*"
    />
  {/if}
  <TextField
    label={connection ? 'Connection URL' : 'Value'}
    hint={connection
      ? 'PostgreSQL, Redshift, MySQL, Snowflake or S3, such as postgres://user:password@db.example/shop.'
      : "The vendor's API key, a service account's JSON, or a signing secret: whsec_ and base64."}
    type="password"
    autocomplete="new-password"
    bind:value={form.value}
    required
  />
  {#if !connection}
    <TextField
      label="Hosts"
      hint="It is sent only to these, such as api.example.com. Separate several with commas."
      bind:value={form.hosts}
      required
    />
  {/if}
  <p class="quiet">It is stored encrypted, and cannot be shown again.</p>
</Dialog>
