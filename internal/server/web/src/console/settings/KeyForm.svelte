<script lang="ts">
  import { untrack } from 'svelte'
  import type { Schemas } from '../api'
  import Dialog from '../manage/Dialog.svelte'
  import SelectField from '../manage/SelectField.svelte'
  import TextField from '../manage/TextField.svelte'
  import { rest } from '../rest'
  import LinesField from './LinesField.svelte'
  import { keySwitches, lines } from './words'

  /** Creates a write key, or changes the options of one. */
  let {
    key,
    defaults,
    saved,
    close,
  }: {
    key?: Schemas['WriteKey']
    defaults: Schemas['KeyDefaults']
    saved: (key: Schemas['WriteKey'] | Schemas['CreatedKey']) => Promise<void>
    close: () => void
  } = $props()

  let form = $state(
    untrack(() => ({
      name: key?.name ?? '',
      use: key?.public === false ? 'server' : 'public',
      origins: key?.origins?.join('\n') ?? '',
      serverOnly: key?.serverOnly?.join('\n') ?? '',
      serverOnlyTraits: key?.serverOnlyTraits?.join('\n') ?? '',
      consent: key?.consent?.join('\n') ?? '',
      deduplicateBy: key?.deduplicateBy ?? '',
      rate: String(key?.rate || ''),
      background: (key ?? defaults.server).background?.join('\n') ?? '',
    })),
  )
  const isPublic = $derived(form.use === 'public')
  /** The switches that were clicked. The others follow the key, or the defaults of the chosen kind. */
  const clicked = $state<Schemas['KeyOptions']>({})
  const shown = $derived({ ...(key ?? (isPublic ? defaults.public : defaults.server)), ...clicked })

  async function submit() {
    const options: Schemas['KeyOptions'] = {
      ...(isPublic && {
        origins: lines(form.origins),
        serverOnly: lines(form.serverOnly),
        serverOnlyTraits: lines(form.serverOnlyTraits),
      }),
      consent: lines(form.consent),
      deduplicateBy: form.deduplicateBy.trim(),
      rate: Number(form.rate),
      ...(!isPublic && { background: lines(form.background) }),
      ...clicked,
    }
    if (!key) return saved(await rest('POST', 'keys', { name: form.name.trim(), public: isPublic, ...options }))
    return saved(await rest('PATCH', `keys/${encodeURIComponent(key.name)}`, options))
  }
</script>

<Dialog title={key ? `Edit ${key.name}` : 'New write key'} verb={key ? 'Save' : 'Create key'} {submit} {close}>
  <div class="fields">
    <TextField label="Name" bind:value={form.name} required maxlength={64} disabled={!!key} />
    <SelectField
      label="Used by"
      bind:value={form.use}
      disabled={!!key}
      options={[
        ['public', 'Pages and apps (public)'],
        ['server', 'Servers (secret)'],
      ]}
    />
    {#if isPublic}
      <LinesField
        label="Allowed origins"
        hint="One on each line, such as https://shop.example. Leave empty to allow all."
        bind:value={form.origins}
      />
      <LinesField
        label="Server-only events"
        hint="One on each line. This key may not send them."
        bind:value={form.serverOnly}
      />
      <LinesField
        label="Server-only traits"
        hint="One on each line, such as status or plan_*. This key may not set them, but may withdraw a consent."
        bind:value={form.serverOnlyTraits}
      />
    {:else}
      <LinesField
        label="Background calls"
        hint="Calls that do not count as a visit, one on each line. Enter an event such as “Email *”, or “identify” for trait updates."
        bind:value={form.background}
      />
    {/if}
    <LinesField
      label="Required consent"
      hint="Categories that each event must grant, one on each line."
      bind:value={form.consent}
    />
    <TextField
      label="Deduplicate by"
      hint="A property, such as order_id. A user's events with the same name and value count once."
      bind:value={form.deduplicateBy}
    />
    <TextField
      label="Rate limit"
      hint="Events per second, on each gateway. Leave empty for no limit."
      bind:value={form.rate}
      inputmode="numeric"
      pattern="[0-9]*"
    />
  </div>
  {#each keySwitches as [option, label] (option)}
    <label class="check">
      <input type="checkbox" bind:checked={() => shown[option] ?? false, (on) => (clicked[option] = on)} />{label}
    </label>
  {/each}
</Dialog>
