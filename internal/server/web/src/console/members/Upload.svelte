<script lang="ts">
  import type { Schemas } from '../api'
  import { live } from '../live.svelte'
  import Dialog from '../manage/Dialog.svelte'
  import Field from '../manage/Field.svelte'
  import '../manage/manage.css'
  import { Action, debounced, Latest } from '../manage/request.svelte'
  import SelectField from '../manage/SelectField.svelte'
  import Table from '../manage/Table.svelte'
  import TextField from '../manage/TextField.svelte'
  import { slugOf } from '../nouns'
  import { rest } from '../rest'
  import { audience, route } from '../route.svelte'
  import { who } from '../who.svelte'
  import { count, number, sentence } from '../words'

  // Creates a list, or replaces the one that the address names.

  type Result = Schemas['ListsResult']

  const bytesMax = 12 << 20 // leaves room for JSON's escapes in the route's limit
  const userColumn = /^user[ _-]?id$/i
  const idColumn = /^(id|key|(customer|external)[ _-]?id)$/i
  const existing = route.of

  let name = $state('')
  let typedKey = $state<string>()
  let text = $state('')
  let column = $state('')
  let byAddress = $state(false)
  let done = $state.raw<Result>()
  let confirming = $state.raw<Result>()
  const reading = new Action()
  const uploading = new Action()
  const check = new Latest<{ of: object; result: Result }>()

  const key = $derived(existing || (typedKey ?? slugOf(name)))
  const columns = $derived(columnsOf(text))
  const request = $derived({ key, text, column: column || undefined, byAddress })
  /** The check of what the form holds now, and not of an earlier state. */
  const checked = $derived(!check.error && check.value?.of === request ? check.value.result : undefined)
  const shown = $derived(done ?? checked)

  /** The names in the header: the first line, unless that is a title above a row that names the IDs. */
  function columnsOf(csv: string): string[] {
    const lines = csv
      .slice(0, 65536)
      .replace(/^\s*(sep=.\s*)?/, '')
      .split(/[\r\n]+/, 30)
    const rows = lines.map((line) => {
      const names = line.match(/"[^"]*"|[^,;\t|]+/g) ?? []
      return [...new Set(names.map((n) => n.trim().replace(/^"(.*)"$/, '$1')))].filter(Boolean)
    })
    return rows.find((r) => r.length > 1 && r.some((n) => userColumn.test(n) || idColumn.test(n))) ?? rows[0] ?? []
  }

  const put = ({ key, ...body }: typeof request, more: object, signal?: AbortSignal) =>
    rest<Result>('PUT', `lists/${encodeURIComponent(key || 'new-list')}`, { ...body, ...more }, signal)

  $effect(() => {
    const of = request
    if (of.text) return debounced(check, async (signal) => ({ of, result: await put(of, { dryRun: true }, signal) }))
  })

  async function read(file?: File) {
    text = ''
    if (!file) return
    if (file.size > bytesMax) throw new Error('The file is larger than 12 MB. Remove the columns other than the IDs.')
    const bytes = new Uint8Array(await file.arrayBuffer())
    const encoding = { '255,254': 'utf-16le', '254,255': 'utf-16be' }[bytes.subarray(0, 2).join()] ?? 'utf-8'
    const decoded = new TextDecoder(encoding).decode(bytes)
    if (decoded.includes('\0')) throw new Error('This is not a text file. Save it as CSV.')
    if (!decoded.trim()) throw new Error('The file is empty.')
    const names = columnsOf(decoded)
    const named = (pattern: RegExp) => names.find((n) => pattern.test(n))
    column = named(userColumn) ?? named(idColumn) ?? (names[1] ? names[0]! : '')
    text = decoded
  }

  async function store() {
    done = await put(request, { name: name.trim() || undefined })
    confirming = undefined
  }

  function upload(event: SubmitEvent) {
    event.preventDefault()
    void uploading.run(async () => {
      // The form's check may be older than a destination, or than another upload.
      const fresh = await put(request, { dryRun: true })
      if (fresh.triggers?.length) confirming = fresh
      else await store()
    })
  }
</script>

<div class="manage">
  <h1>{existing ? `Replace the list ${live.nameOf(existing)}` : 'Upload a list'}</h1>
  {#if who.inside && !who.editor}
    <p class="quiet">Only an editor can upload a list.</p>
  {:else if done}
    <p class="notice" role="status">
      Uploaded {count(done.ids, 'ID')}: {number(done.added)} added, {number(done.removed)} removed.
      {#if done.addresses}Addresses listed: {number(done.addresses)}.{/if}
      <a href={audience(key)}>Open the audience</a>
    </p>
  {:else}
    <form class="card panel" onsubmit={upload}>
      <p class="quiet">
        The listed users become the members of an audience until you upload the list again. Use the user IDs that your
        events send. For a do-not-contact list, use addresses: they also cover guests and future customers.
      </p>
      <div class="fields">
        {#if !existing}
          <TextField label="Name" bind:value={name} required />
          <TextField
            label="Key"
            hint="Lowercase letters, digits and dashes."
            bind:value={() => key, (typed) => (typedKey = typed)}
            required
            pattern="[a-z0-9\-]+"
          />
        {/if}
        <Field label="File" hint="CSV, or one ID on each line. At most 100,000 IDs." wide>
          {#snippet children(control)}
            <input
              type="file"
              accept=".csv,.tsv,.txt"
              onchange={({ currentTarget }) => reading.run(() => read(currentTarget.files?.[0]))}
              {...control}
            />
          {/snippet}
        </Field>
        {#if text}
          <SelectField
            label="{byAddress ? 'Addresses' : 'User IDs'} are in"
            bind:value={column}
            options={[['', 'Every line (no header)'], ...columns.map((c) => [c, `Column “${c}”`] as const)]}
          />
        {/if}
      </div>
      <label class="check">
        <input type="checkbox" bind:checked={byAddress} />The file has e-mail addresses or phone numbers instead of IDs
      </label>
      {#if checked}
        <p role="status">
          <b>{count(checked.ids, 'ID')}</b>{checked.ids ? `, beginning with ${checked.sample.join(', ')}` : ''}.
          {#if checked.addresses}Addresses: {number(checked.addresses)}.{/if}
          {#if checked.duplicates}{count(checked.duplicates, 'duplicate')} ignored.{/if}
        </p>
        {#if checked.replaces}
          <p class="warning">
            This replaces the existing list: it adds {count(checked.added, 'user')} and removes {number(
              checked.removed,
            )}.
          </p>
        {/if}
      {/if}
      {#each [reading.error, text && check.error, uploading.error].filter(Boolean) as error, i (i)}
        <p class="failure" role="alert">{error}</p>
      {/each}
      <div class="actions">
        <button class="button main" disabled={!(checked?.ids || checked?.addresses) || uploading.busy}>
          {uploading.busy ? 'Uploading' : checked?.replaces ? 'Replace the list' : 'Upload the list'}
        </button>
        <a class="button" href={existing ? audience(existing) : '#/'}>Cancel</a>
      </div>
    </form>
  {/if}
  {#if confirming}
    <Dialog title="Send messages?" verb="Upload and send" danger submit={store} close={() => (confirming = undefined)}>
      <p>This upload fires triggers, and their messages cannot be taken back.</p>
      {#each confirming.triggers ?? [] as { destination, messages } (destination)}
        <p><b>{destination}</b>: up to {count(messages, 'message')}</p>
      {/each}
    </Dialog>
  {/if}
  {#if shown?.checked}
    <p>
      Known: {number(shown.known)} of {shown.checked < shown.ids ? 'a sample of ' : ''}{count(shown.checked, 'ID')}.
      {#if shown.unknown?.length}Unknown IDs include {shown.unknown.join(', ')}.{/if}
    </p>
  {/if}
  {#each shown?.warnings ?? [] as warning, i (i)}<p class="warning">{sentence(warning)}</p>{/each}
  {#if shown?.bad}
    <h2>
      {count(shown.bad, 'bad row')} left out{shown.bad > shown.badRows.length
        ? `; the first ${shown.badRows.length}`
        : ''}
    </h2>
    <Table label="Bad rows" columns={['Row', 'Value', 'Problem']}>
      {#each shown.badRows as { row, value, problem } (row)}
        <tr><td>{number(row)}</td><td class="mono">{value}</td><td class="wraps">{problem}</td></tr>
      {/each}
    </Table>
  {/if}
</div>

<style>
  div.manage {
    max-width: 760px;
  }
</style>
