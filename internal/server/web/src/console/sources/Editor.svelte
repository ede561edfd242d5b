<script lang="ts">
  import { untrack } from 'svelte'
  import type { Schemas } from '../api'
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
  import { documentOf, formOf, originOf } from './form'
  import { source } from './words'

  /** Adds a sync, or edits a stored one. It reads the source only on request, since a query may cost money. */
  let { known, stored }: { known: Schemas['SyncsSource'][]; stored?: Resource } = $props()

  type Preview = Schemas['SyncsPreview']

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
  const action = new Action()
  const navigate = navigateWhileShown()

  const files = $derived(['files', 's3'].includes(sources.find((s) => `${s.kind}/${s.name}` === form.from)?.type ?? ''))
  const columns = $derived(
    [...new Set([...(found?.columns ?? []), form.key, form.cursor, ...form.traits.map(([column]) => column)])].filter(
      Boolean,
    ),
  )
  const choices = $derived(columns.map((c) => [c, c] as const))
  const others = $derived(columns.filter((c) => c !== form.key))
  const shown = $derived(mapped?.of === JSON.stringify(form) ? mapped.preview : undefined)

  const previewOf = (text: string) => rest<Preview>('POST', 'sync-preview', { text, limit: 5 })
  const traitOf = (column: string) => (form.traits.length ? form.traits.find(([c]) => c === column)?.[1] : column)

  function textOf(more: Fields = {}): string {
    const incremental = form.cursor ? {} : { overlap: '', full_every: '' }
    return withChanges(original, documentOf(before, !!before.path), {
      ...documentOf(form, files),
      ...incremental,
      ...more,
    })
  }

  /** Sets a column's trait, or leaves the column out. */
  function setTrait(column: string, trait?: string) {
    form.traits = others.flatMap((c): [string, string][] => {
      const name = c === column ? trait : traitOf(c)
      return name === undefined ? [] : [[c, name]]
    })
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
      found = await previewOf(withChanges('', {}, { sync: 'draft', ...originOf(form, files), format, encoding, sheet }))
      form.key ||= found.columns.find((c) => /^(user_?)?id$/i.test(c)) ?? ''
    })

  const preview = () =>
    action.run(async () => {
      mapped = { of: JSON.stringify(form), preview: await previewOf(textOf({ sync: form.name || 'draft' })) }
    })

  async function save(event: SubmitEvent) {
    event.preventDefault()
    if (await action.run(async () => putResource('sync', form.name, textOf(), stored))) navigate(source(form.name))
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
        <SelectField label="User ID column" bind:value={form.key} options={[['', 'Choose a column'], ...choices]} />
        <TextField
          label="Run every"
          hint="Such as 15m or 1d, or a cron expression. Leave empty to run only on request."
          bind:value={form.every}
        />
        {#if !files}
          <SelectField
            label="Change column"
            hint="A time or number that grows with each change, so that a run reads only changed rows."
            bind:value={form.cursor}
            options={[['', 'None: read all rows'], ...choices]}
          />
        {/if}
      </div>
      <label class="check">
        <input type="checkbox" bind:checked={form.unset} />Remove a user's traits when the row is deleted
      </label>
    </section>
  {/if}
  {#if found || form.traits.length}
    <Table label="Columns" columns={['Column', 'Trait', 'Example']}>
      {#each others as column (column)}
        {@const trait = traitOf(column)}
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
              aria-label="Trait for {column}"
              required
              disabled={trait === undefined}
              bind:value={() => trait ?? '', (name) => setTrait(column, name)}
            />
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
  {#each (shown ?? found)?.warnings ?? [] as warning, i (i)}<p class="warning">{sentence(warning)}</p>{/each}
  {#if shown}
    <Table label="Preview" columns={['User ID', 'Traits that a run sets']}>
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
  {#if !stored}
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
