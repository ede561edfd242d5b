<script lang="ts">
  import { untrack } from 'svelte'
  import type { Schemas } from '../api'
  import { live } from '../live.svelte'
  import { type Fields, readFields, withChanges } from '../manage/document'
  import Field from '../manage/Field.svelte'
  import { Action } from '../manage/request.svelte'
  import { putResource, type Resource } from '../manage/resource'
  import SelectField from '../manage/SelectField.svelte'
  import Table from '../manage/Table.svelte'
  import TextField from '../manage/TextField.svelte'
  import { rest } from '../rest'
  import { navigateWhileShown } from '../route.svelte'
  import { sentence, value } from '../words'
  import SecretForm from '../settings/SecretForm.svelte'
  import { secretReference } from '../settings/words'
  import { documentOf, formOf, originOf, plainName, withLimits } from './form'
  import { createWithModel, type ModelStatus, modelText } from './models'
  import { source } from './words'

  /** Adds a sync, or edits a stored one. It reads the source only on request, since a query may cost money. */
  let { known, models, stored }: { known: Schemas['SyncsSource'][]; models: ModelStatus[]; stored?: Resource } =
    $props()

  type Preview = Schemas['SyncsPreview']

  const columnTypes = [
    ['', 'As read'],
    ['number', 'Number, such as 1,249.50'],
    ['decimal-comma', 'Number, such as 1.249,50'],
    ['boolean', 'Yes or no'],
    ['date-mdy', 'Date, such as 1/31/2027'],
    ['date-dmy', 'Date, such as 31.01.2027'],
    ['local-time', 'Local time, such as 2027-01-31 09:30'],
    ['local-mdy', 'Local time, such as 1/31/2027 09:30'],
    ['local-dmy', 'Local time, such as 31.01.2027 09:30'],
    ['list', 'List with commas'],
    ['list-quoted', 'List with quotes or brackets'],
  ] as const

  const original = untrack(() => stored?.text ?? '')
  const before = formOf(readFields(original))
  let sources = $derived(known)
  let storing = $state(false)
  const offered = $derived(
    sources.map(
      (s) => [`${s.kind}/${s.name}`, `${s.name.replace(/^\$\{secret:(.*)\}$/, '$1, stored')} (${s.type})`] as const,
    ),
  )
  let form = $state({ ...structuredClone(before), from: before.from || untrack(() => offered[0]?.[0] ?? '') })
  let found = $state.raw<Preview>() // the source's own columns
  let mapped = $state.raw<{ of: string; preview: Preview }>()
  let typedIds = $state<string>()
  const action = new Action()
  const navigate = navigateWhileShown()

  const ofModel = $derived(form.loads === 'model')
  const declared = $derived(models.find((model) => model.name === form.model))
  const idsText = $derived(typedIds ?? declared?.ids.join(', ') ?? '')
  const files = $derived(['files', 's3'].includes(sources.find((s) => `${s.kind}/${s.name}` === form.from)?.type ?? ''))
  const columns = $derived(
    [...new Set([...(found?.columns ?? []), form.key, form.cursor, ...form.traits.map(([column]) => column)])].filter(
      Boolean,
    ),
  )
  const choices = $derived(columns.map((c) => [c, c] as const))
  const others = $derived(columns.filter((c) => c !== form.key))
  const shown = $derived(mapped?.of === JSON.stringify(form) ? mapped.preview : undefined)

  /** The columns were first read without their types, so a chosen type ends the warning about it. */
  const warnings = $derived(
    shown?.warnings ?? found?.warnings.filter((w) => !form.types.some(([c]) => w.includes(`column ${c}: `))) ?? [],
  )

  const previewOf = (text: string) => rest<Preview>('POST', 'sync-preview', { text, limit: 5 })
  const traitOf = (column: string) => (form.traits.length ? form.traits.find(([c]) => c === column)?.[1] : column)

  function textOf(more: Fields = {}): string {
    const incremental = form.cursor ? {} : { overlap: '', full_every: '' }
    return withChanges(withLimits(original, before.limits, form.limits), documentOf(before, !!before.path), {
      ...documentOf(form, files),
      ...incremental,
      ...more,
    })
  }

  /** Sets a column's trait, or leaves the column out. */
  function setTrait(column: string, trait?: string) {
    const renamedKey = form.traits.filter(([c]) => ofModel && c === form.key)
    const chosen = others.flatMap((c): [string, string][] => {
      const name = c === column ? trait : traitOf(c)
      return name === undefined ? [] : [[c, name]]
    })
    form.traits = [...renamedKey, ...chosen]
  }

  const typeOf = (column: string): string => form.types.find(([c]) => plainName(c) === plainName(column))?.[1] ?? ''

  function setType(column: string, type: string): void {
    const kept = form.types.filter(([c]) => plainName(c) !== plainName(column))
    form.types = type ? [...kept, [column, type]] : kept
  }

  function chooseTarget(loads: string): void {
    form.loads = loads
    form.types = [] // only a model's form shows them
  }

  /** Returns the column that is named like the id of a user, or of the model's rows. */
  function guessKey(names: string[]): string {
    const likely = ofModel ? ['id', plainName(`${form.model}id`), 'sku'] : ['id', 'userid']
    return names.find((name) => likely.includes(plainName(name))) ?? ''
  }

  function useSecret(name: string, type: string) {
    const added = { kind: 'connection' as const, name: secretReference(name), type }
    sources = [...sources, added]
    form.from = `connection/${added.name}`
    storing = false
  }

  const discover = () =>
    action.run(async () => {
      const { format, encoding, sheet } = readFields(original)
      const draft = { sync: 'draft', model: ofModel ? form.model || 'draft' : '', format, encoding, sheet }
      found = await previewOf(withChanges('', {}, { ...draft, ...originOf(form, files) }))
      form.key ||= guessKey(found.columns)
    })

  const preview = () =>
    action.run(async () => {
      mapped = { of: JSON.stringify(form), preview: await previewOf(textOf({ sync: form.name || 'draft' })) }
    })

  async function store(): Promise<void> {
    const ids = idsText.split(',').flatMap((id) => id.trim() || [])
    const declares = ofModel && ids.join() !== declared?.ids.join()
    if (!declares) return putResource('sync', form.name, textOf(), stored)
    const model = await modelText(form.model, ids, !!declared)
    if (!stored) return createWithModel(model, textOf())
    await rest('POST', 'definitions', { text: model, wait: true })
    await putResource('sync', form.name, textOf(), stored)
  }

  async function save(event: SubmitEvent) {
    event.preventDefault()
    if (await action.run(store)) navigate(source(form.name))
  }
</script>

<h1>{stored ? `Edit ${stored.name}` : 'New source'}</h1>
<form class="manage" onsubmit={save}>
  <section class="card panel" aria-label="Data">
    <div class="fields">
      <TextField
        label="Name"
        hint="Letters, digits, dashes and underscores."
        bind:value={form.name}
        required
        pattern="[A-Za-z0-9][A-Za-z0-9_\-]*"
        maxlength={64}
        disabled={!!stored}
      />
      {#if !stored}
        <SelectField
          label="Load into"
          hint={live.hasModels ? '' : 'Models become available when an operator runs usher finalize.'}
          bind:value={() => form.loads, chooseTarget}
          options={[
            ['traits', 'Users’ traits'],
            ['model', 'A model, such as products'],
          ]}
          disabled={!live.hasModels}
        />
      {/if}
      {#if ofModel}
        <TextField
          label="Model"
          hint="What one row is, such as product or account. Not for personal data."
          bind:value={form.model}
          required
          disabled={!!stored}
        />
        <TextField
          label="ID in events"
          hint="Such as product_id, products.product_id. Leave empty for accounts: any visitor can send any ID."
          bind:value={() => idsText, (text) => (typedIds = text)}
        />
      {/if}
      <SelectField
        label="Connection"
        hint={offered.length ? '' : 'None yet: add one.'}
        bind:value={form.from}
        options={offered}
      />
      {#if files}
        <TextField label="Path" hint="A file or a folder." placeholder="customers.csv" bind:value={form.path} />
      {:else}
        <SelectField
          label="Read"
          bind:value={form.reads}
          options={[
            ['table', 'A table'],
            ['query', 'A query'],
          ]}
        />
        {#if form.reads === 'table'}
          <TextField label="Table" bind:value={form.table} required />
        {:else}
          <Field label="Query" wide>
            {#snippet children(control)}
              <textarea class="mono" rows="4" bind:value={form.query} required spellcheck="false" {...control}
              ></textarea>
            {/snippet}
          </Field>
        {/if}
      {/if}
    </div>
    <div class="actions">
      <button type="button" class="button" disabled={action.busy || !form.from} onclick={discover}>Read columns</button>
      <button type="button" class="button" onclick={() => (storing = true)}>Add a connection</button>
    </div>
    {#if !offered.length}
      <p class="quiet">
        The operator can also name connections and folders, with <code>--sync-connection</code> and
        <code>--sync-directory</code> of <code>usher serve</code>.
      </p>
    {/if}
  </section>
  {#if columns.length}
    <section class="card panel" aria-label="Schedule">
      <div class="fields">
        <SelectField
          label={ofModel ? 'ID column' : 'User ID column'}
          bind:value={form.key}
          options={[['', 'Choose a column'], ...choices]}
        />
        <TextField
          label="Run every"
          hint="Such as 15m or 1d, or a cron expression. Leave empty to run only on request."
          bind:value={form.every}
        />
        {#if !files && !ofModel}
          <SelectField
            label="Change column"
            hint="A time or number that grows with each change, so that a run reads only changed rows."
            bind:value={form.cursor}
            options={[['', 'None: read all rows'], ...choices]}
          />
        {/if}
      </div>
      {#if !ofModel}
        <label class="check">
          <input type="checkbox" bind:checked={form.unset} />Remove a user's traits when the row is deleted
        </label>
      {/if}
    </section>
  {/if}
  {#if found || form.traits.length}
    <Table label="Columns" columns={['Column', ofModel ? 'Name in rules' : 'Trait', 'Type', 'Example']}>
      {#each others as column (column)}
        {@const trait = traitOf(column)}
        {@const type = typeOf(column)}
        <tr>
          <th scope="row">
            <label class="check">
              <input
                type="checkbox"
                checked={trait !== undefined}
                disabled={trait !== undefined && others.every((c) => c === column || traitOf(c) === undefined)}
                onchange={(e) => setTrait(column, e.currentTarget.checked ? column : undefined)}
              />{column}
            </label>
          </th>
          <td class="wraps">
            <input
              aria-label="{ofModel ? 'Name' : 'Trait'} for {column}"
              required
              disabled={trait === undefined}
              bind:value={() => trait ?? '', (name) => setTrait(column, name)}
            />
          </td>
          <td>
            <select aria-label="Type of {column}" bind:value={() => type, (chosen) => setType(column, chosen)}>
              {#each columnTypes as [name, label] (name)}<option value={name}>{label}</option>{/each}
              {#if !columnTypes.some(([name]) => name === type)}<option value={type}>{type}</option>{/if}
            </select>
          </td>
          <td class="wraps quiet">{found?.rows[0]?.traits ? value(found.rows[0].traits[column]).slice(0, 200) : ''}</td>
        </tr>
      {/each}
    </Table>
    {#if !form.traits.length}
      <p class="quiet">
        Every column is synced, including any that are added later. If you untick or rename a column, only the ticked
        ones are synced.
      </p>
    {/if}
  {/if}
  {#each form.limits as limit (limit.list)}
    <section class="card panel" aria-label="List {limit.list}">
      <div class="fields">
        <TextField
          label="Newest rows of {limit.list}"
          hint="Leave it empty to keep all. Counts and sums cover only the rows that are kept."
          inputmode="numeric"
          pattern="[1-9][0-9]*"
          bind:value={limit.rows}
        />
        {#if limit.rows}
          <TextField
            label="Sort {limit.list} by"
            hint="A column of the list, such as created_at."
            required
            bind:value={limit.by}
          />
        {/if}
      </div>
    </section>
  {/each}
  {#each warnings as warning, i (i)}<p class="warning">{sentence(warning)}</p>{/each}
  {#if shown}
    <Table label="Preview" columns={ofModel ? ['ID', 'Columns'] : ['User ID', 'Traits that a run sets']}>
      {#each shown.rows as row, i (i)}
        <tr>
          <th scope="row">{row.key}</th>
          <td class="wraps">
            {#if row.error}<span class="tag bad">Skipped</span> {row.error}{/if}
            {Object.entries(row.traits ?? {})
              .map(([name, v]) => `${name}: ${value(v)}`)
              .join(', ')}
          </td>
        </tr>
      {:else}
        <tr><td class="quiet" colspan="2">The source has no rows.</td></tr>
      {/each}
    </Table>
  {/if}
  {#if !stored && !ofModel}
    <p class="quiet">The first run sends every row. It overwrites newer values of these traits, such as opt-outs.</p>
  {/if}
  {#if action.error}<p class="failure" role="alert">{action.error}</p>{/if}
  <div class="actions">
    <button class="button main" disabled={action.busy || !form.key}>{stored ? 'Save' : 'Create source'}</button>
    <button type="button" class="button" disabled={action.busy || !form.key} onclick={preview}>Preview</button>
    <a class="button" href={stored ? source(stored.name) : '#/sources'}>Cancel</a>
  </div>
</form>
{#if storing}<SecretForm connection done={useSecret} close={() => (storing = false)} />{/if}

<style>
  form.manage {
    max-width: 920px;
  }
</style>
