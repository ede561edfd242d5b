<script lang="ts">
  import { onMount } from 'svelte'
  import type { Schemas } from '../api'
  import Dialog from '../manage/Dialog.svelte'
  import Field from '../manage/Field.svelte'
  import { Latest } from '../manage/request.svelte'
  import { getResource } from '../manage/resource'
  import SelectField from '../manage/SelectField.svelte'
  import TextField from '../manage/TextField.svelte'
  import { rest } from '../rest'
  import { getChannel } from './channel'
  import MemberField from './MemberField.svelte'
  import Request from './Request.svelte'
  import type { Status } from './words'

  /**
   * Sends one request to a destination, and shows it with the response. `draft` returns an unsaved campaign, with the
   * definitions that it needs.
   */
  let {
    status,
    draft,
    close,
  }: { status: Pick<Status, 'name' | 'audience' | 'channel'>; draft?: () => string; close: () => void } = $props()

  /** A carried value or an attribute. Unless it is text, it is written as JSON. */
  interface Value {
    of: 'data' | 'attributes'
    name: string
    written: string
    isText: boolean
    isNested?: boolean
    isAddress?: boolean
    hasExample?: boolean
  }

  let key = $state('')
  let sendTo = $state('')
  let testAddresses = $state.raw<string[]>()
  let others = $state('')
  let result = $state.raw<Schemas['DestinationTestResult']>()
  let values = $state<Value[]>([])
  let needsAddress = $state(false)
  const loading = new Latest<boolean>()
  const required = $derived(needsAddress && !values.some((v) => v.isAddress && v.written))

  function exampleOf(of: Value['of'], name: string, example: unknown): Value {
    const isText = typeof example === 'string'
    const written = isText ? example : JSON.stringify(example, null, 1).replace(/\n */g, ' ')
    return { of, name, written, isText, hasExample: true, isNested: typeof example === 'object' }
  }

  /** Offers the node's examples, and a blank field for each address and each other value that a formula reads. */
  async function load() {
    const text = draft?.() ?? (await getResource('destination', status.name)).text
    const found: Value[] = []
    const offer = (value: Value) => found.some((v) => v.of === value.of && v.name === value.name) || found.push(value)
    const blank = (of: Value['of'], name: string): Value => ({ of, name, written: '', isText: true })
    const offerRead = (of: Value['of'], read: RegExp) => text.match(read)?.forEach((name) => offer(blank(of, name)))
    const attributeRead = /(?<=formula\b.*\buser\.\??)\w+/g
    try {
      if (status.channel) {
        testAddresses = (await getChannel(status.channel)).test_addresses ?? []
        sendTo = testAddresses[0] ?? ''
      } else {
        const addresses = (await rest<Schemas['ValidateResult']>('POST', 'validate', { text })).addresses ?? []
        needsAddress = addresses.some((a) => a.required)
        for (const a of addresses) offer({ ...blank('data', a.carried), isAddress: true })
      }
      const { examples } = await rest<Schemas['DestinationTestResult']>('POST', 'destinations/preview', { text })
      for (const of of ['attributes', 'data'] as const) {
        for (const [name, example] of Object.entries(examples?.[of] ?? {})) offer(exampleOf(of, name, example))
      }
    } catch (error) {
      offerRead('data', /(?<=formula\b.*\bdata\.\??)\w+/g) // an example may be why a formula fails
      offerRead('attributes', attributeRead)
      throw error
    } finally {
      if (!status.channel) offerRead('attributes', attributeRead)
      values = found
    }
    return true
  }

  onMount(() => loading.read(load))

  /** Throws a message unless some text is JSON. */
  function checked(json: string, message: string): string {
    try {
      JSON.parse(json)
    } catch (error) {
      throw new Error(message, { cause: error })
    }
    return json
  }

  /** An emptied value is null, which leaves it out. */
  function member({ name, written, isText }: Value): string {
    const json = isText && written ? JSON.stringify(written) : written.trim() || 'null'
    return `${JSON.stringify(name)}: ${checked(json, `Write ${name} as JSON, like its example.`)}`
  }

  /** The values are joined as text, so that long integers keep their digits. */
  function invented(): string {
    const members = (of: Value['of']) => values.filter((v) => v.of === of && (v.hasExample || v.written)).map(member)
    const more = others.trim().replace(/^\{(.*)\}$/s, '$1')
    const data = [...members('data'), more.trim()].filter(Boolean)
    const fields = [
      `"data": ${checked(`{${data.join()}}`, 'Write the other values as in {"total": 12.5}.')}`,
      `"attributes": {${members('attributes').join()}}`,
      JSON.stringify({ sendTo: sendTo || undefined, text: draft?.() }).slice(1, -1),
    ]
    return `{${fields.filter(Boolean).join()}}`
  }

  async function submit() {
    result = await rest(
      'POST',
      draft ? 'destinations/preview' : `destinations/${status.name}/test`,
      key ? { key } : invented(),
    )
  }
</script>

<Dialog
  title="Test {status.name}"
  verb={result || (status.channel && !sendTo) ? undefined : 'Send test'}
  {submit}
  {close}
>
  {#if result?.response}
    {@const { outcome, status: code, body, error } = result.response}
    {@const response = code ? `HTTP status ${code}` : 'a worker acknowledged it'}
    <p class={outcome === 'delivered' ? 'notice' : 'failure'} role="status">
      {outcome === 'delivered' ? `Delivered: ${response}.` : `Not delivered: ${error ?? response}`}
    </p>
    {#if body}<h3>Response</h3>
      <pre>{body}</pre>{/if}
    <h3>Request</h3>
    <Request request={result.request} />
  {:else if testAddresses?.length === 0}
    <p>Ask an administrator to add your address to the test addresses of {status.channel}.</p>
  {:else}
    {#if status.channel}
      <SelectField label="Send to" bind:value={sendTo} options={[...new Set(testAddresses)].map((a) => [a, a])} />
    {:else}
      <MemberField label="Send to" audience={status.audience ?? ''} bind:key />
    {/if}
    {#if key}
      <p class="warning">A real person may get this message.</p>
    {:else}
      {#if values.some((v) => v.hasExample)}
        <p class="quiet">
          The examples are made up. You can change a value, or clear it to see how the message looks without it.
        </p>
      {/if}
      {#each values as value (`${value.of}.${value.name}`)}
        {#if value.isNested}
          <Field label={value.name}>
            {#snippet children(control)}
              <textarea class="mono" rows="4" bind:value={value.written} {...control}></textarea>
            {/snippet}
          </Field>
        {:else}
          <TextField
            label={value.name}
            hint={value.isAddress ? 'Enter your own: the test goes there.' : undefined}
            bind:value={value.written}
            required={value.isAddress && required}
          />
        {/if}
      {/each}
      {#if loading.error}<p class="warning">{loading.error}</p>{/if}
      {#if !status.channel || loading.error}
        <Field label="Other values" hint="Optional JSON, for further carried values.">
          {#snippet children(control)}
            <textarea class="mono" rows="2" bind:value={others} placeholder={'{"total": 12.5}'} {...control}></textarea>
          {/snippet}
        </Field>
      {/if}
    {/if}
  {/if}
</Dialog>

<style>
  h3 {
    margin-bottom: -8px;
    font-size: 13px;
    font-weight: 560;
  }
</style>
