<script lang="ts">
  import { untrack } from 'svelte'
  import type { Schemas } from '../api'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import Dialog from '../manage/Dialog.svelte'
  import { readFields, withChanges } from '../manage/document'
  import { Action, debounced, Latest } from '../manage/request.svelte'
  import { dropsOf, putResource, type Resource } from '../manage/resource'
  import SelectField from '../manage/SelectField.svelte'
  import TextField from '../manage/TextField.svelte'
  import { rest } from '../rest'
  import { editor, navigateWhileShown, route } from '../route.svelte'
  import { inWords } from '../rule/findings'
  import { secretReference } from '../settings/words'
  import { sentence } from '../words'
  import Addresses from './Addresses.svelte'
  import ConnectionForm from './ConnectionForm.svelte'
  import {
    bodyOf,
    carriedChoice,
    documentOf,
    type Form,
    formOf,
    needsURL,
    transitionChoices,
    withTrustedOnly,
  } from './form'
  import MemberField from './MemberField.svelte'
  import Request from './Request.svelte'
  import Rows from './Rows.svelte'
  import { bodies, destination, exampleFields } from './words'

  /** Adds a destination, or edits a stored one. */
  let { stored }: { stored?: Resource } = $props()

  const original = untrack(() => stored?.text ?? '')
  const before = original
    ? formOf(readFields(original))
    : { ...formOf({ audience: route.query.get('audience') }), mode: '' }
  let form = $state(structuredClone(before))
  let member = $state('')
  let protects = $state(!original)
  let drops = $state('')
  const saving = new Action()
  const navigate = navigateWhileShown()
  const preview = new Latest<Schemas['DestinationPreview']>()
  const source = new Latest<Schemas['StoredDefinition'] | undefined>()
  const review = new Latest<Schemas['ValidateResult']>()

  const body = $derived(bodyOf(form))
  const from = $derived(form.audience.trim())
  const choices = $derived([
    ...transitionChoices,
    ...Object.keys(source.value?.definition.carry ?? {}).map(carriedChoice),
  ])
  const addresses = $derived(review.error ? [] : (review.value?.addresses ?? []))
  const required = $derived(addresses.filter((a) => a.required))
  const untrusted = $derived([
    ...new Set(addresses.filter((a) => a.untrusted && a.audience === from).map((a) => a.carried)),
  ])
  const warnings = $derived(
    (review.error ? [] : (review.value?.findings ?? [])).filter(
      (f) => f.severity === 'warning' && !(protects && untrusted.length && f.remedy?.startsWith('add trusted_only')),
    ),
  )

  const textOf = (f: Form) => withChanges(original, documentOf(before), documentOf(f))

  const definitionOf = (key: string, signal?: AbortSignal) =>
    rest<Schemas['StoredDefinition']>('GET', `definitions/${encodeURIComponent(key)}`, undefined, signal)

  $effect(() => {
    const key = from
    return debounced(source, async (signal) => (key ? definitionOf(key, signal) : undefined))
  })

  /** Returns the form with stand-ins for the required fields that are still empty. */
  function completed(): Form {
    const draft = $state.snapshot(form)
    draft.name ||= 'draft'
    draft.url ||= needsURL(form) ? 'https://example.com' : ''
    draft.credentials ||= secretReference(form.to)
    return draft
  }

  $effect(() => {
    const draft = completed()
    return debounced(review, async (signal) => rest('POST', 'validate', { text: textOf(draft) }, signal))
  })

  $effect(() => {
    const [draft, key] = [completed(), member]
    return debounced(preview, async (signal) =>
      rest('POST', 'destinations/preview', { text: textOf(draft), key: key || undefined }, signal),
    )
  })

  /** Protects the addresses first, so that the destination never runs without that. */
  async function store() {
    const text = textOf($state.snapshot(form))
    const checked = await rest<Schemas['ValidateResult']>('POST', 'validate', { text })
    const names = (checked.addresses ?? []).filter((a) => a.untrusted && a.audience === from).map((a) => a.carried)
    if (protects && names.length) {
      const found = await definitionOf(from)
      await rest('POST', 'definitions', {
        text: withTrustedOnly(found.text, names),
        revision: found.revision,
        wait: true,
      })
    }
    await putResource('destination', form.name, text, stored)
    navigate(destination(form.name))
  }

  /** Stores the destination, or asks first if that drops transitions. */
  const save = () =>
    saving.run(async () => {
      drops = stored ? await dropsOf(form.name, textOf($state.snapshot(form))) : ''
      if (!drops) await store()
    })
</script>

<h1>{stored ? `Edit ${stored.name}` : 'New destination'}</h1>
<div class="columns">
  <ConnectionForm bind:form named={!!stored} submit={save}>
    <section class="card panel" aria-label="What to send">
      <div class="fields">
        <TextField
          label="Audience"
          hint={from ? source.error || live.nameOf(from) : 'Leave empty for all audiences.'}
          bind:value={form.audience}
          list="audience-keys"
        />
        <SelectField
          label="Mode"
          hint="Choose Trigger to send a message, or Mirror to keep a list up to date."
          bind:value={form.mode}
          required
          options={[
            ['mirror', 'Mirror: entries and exits'],
            ['trigger', 'Trigger: new entries only'],
          ]}
        />
        {#if body}
          <SelectField
            label="Send as"
            bind:value={() => body, (b) => (form.body = b)}
            options={bodies[form.to] ?? []}
          />
        {/if}
        <TextField label="Rate limit" hint="Optional. The vendor's limit, such as 100/s." bind:value={form.rate} />
        {#if form.mode === 'trigger'}
          <TextField
            label="Maximum age"
            hint="Optional. Enter 10m to drop messages over 10 minutes late."
            bind:value={form.maxAge}
          />
          <TextField
            label="Only to members of"
            hint="Optional. Choose the audience of those who consented."
            bind:value={form.require}
            list="user-audience-keys"
          />
        {/if}
      </div>
      <datalist id="audience-keys">
        {#each (live.rows ?? []).slice(0, 200) as row (row.key)}<option value={row.key}>{row.name}</option>{/each}
      </datalist>
      <label class="check"><input type="checkbox" bind:checked={form.knownOnly} />Skip anonymous users</label>
      {#if !stored && form.mode === 'mirror'}
        <label class="check">
          <input type="checkbox" bind:checked={form.fromMembers} />Start with the current members
        </label>
      {/if}
    </section>
    <section class="card panel" aria-label="Fields">
      <h2>Fields</h2>
      <p class="quiet">
        Add each field that the other tool needs, such as <code>{exampleFields[body || form.to]?.join(', ')}</code>. To
        send an address or a cart, first select “carry data” in the
        {#if from}<a href={editor(from)}>audience</a>{:else}audience{/if}.
      </p>
      <Rows bind:rows={form.map} noun="Field" {choices} first="userId" required={required.map((a) => a.field)} />
      {#if untrusted.length}
        <label class="check">
          <input type="checkbox" bind:checked={protects} />Stop strangers from changing {untrusted.join(', ')}
        </label>
        <p class="quiet">
          Usher then uses only values from your servers, or from a user whom your servers have verified.
        </p>
      {/if}
      {#if required.length && source.value?.key === from}
        <Addresses audience={from} text={source.value.text} names={required.map((a) => a.carried)} />
      {/if}
    </section>
    {#each form.mode ? warnings : [] as { message, remedy }, i (i)}
      <p class="warning">{inWords({ message: message.replace(/^destination \S+ /, ''), remedy })}</p>
    {/each}
    {#if saving.error}<p class="failure" role="alert">{saving.error}</p>{/if}
    <div class="actions">
      <button class="button main" disabled={saving.busy}>{stored ? 'Save' : 'Create destination'}</button>
      <a class="button" href={stored ? destination(stored.name) : '#/destinations'}>Cancel</a>
    </div>
  </ConnectionForm>
  <section class="card panel preview" aria-label="Preview">
    <MemberField label="Preview with" audience={from} real bind:key={member} />
    {#if preview.error}
      <p class="warning" role="status">{preview.error}</p>
    {:else if preview.value}
      <Request request={preview.value.request} />
    {:else}
      <Loading />
    {/if}
    <p class="quiet">A preview sends nothing.</p>
  </section>
</div>
{#if drops}
  <Dialog title="Drop transitions?" verb="Save and drop" danger submit={store} close={() => (drops = '')}>
    <p>{sentence(drops)}</p>
  </Dialog>
{/if}

<style>
  .preview {
    position: sticky;
    top: 14px;
  }
</style>
