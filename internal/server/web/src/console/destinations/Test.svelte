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

  /** Sends one request to a destination, and shows it with the response. `draft` returns an unsaved campaign. */
  let {
    status,
    draft,
    close,
  }: { status: Pick<Status, 'name' | 'audience' | 'channel'>; draft?: () => string; close: () => void } = $props()

  let key = $state('')
  let sendTo = $state('')
  let testAddresses = $state.raw<string[]>()
  let data = $state('')
  let result = $state.raw<Schemas['DestinationTestResult']>()
  let typed = $state<Record<'data' | 'user', Record<string, string>>>({ data: {}, user: {} })
  let needed = $state.raw<string[]>([])
  const addresses = new Latest<Schemas['ControlAddress'][]>()
  const required = $derived(addresses.value?.some((a) => a.required) && !Object.values(typed.data).some(Boolean))

  const blank = (names: string[]) => Object.fromEntries(names.map((name) => [name, '']))
  const filled = (values: object) => JSON.stringify(values, (_, value: unknown) => value || undefined)

  /** Offers a field for each carried address or campaign field, and for each attribute that a formula reads. */
  async function load() {
    const text = draft?.() ?? (await getResource('destination', status.name)).text
    typed.user = blank(text.match(/(?<=formula\b.*\buser\.\??)\w+/g) ?? [])
    if (status.channel) {
      needed = text.match(/(?<=formula\b.*\buser\.)\w+/g) ?? []
      typed.data = blank(text.match(/(?<=formula\b.*\bdata\.\??)\w+/g) ?? [])
      testAddresses = (await getChannel(status.channel)).test_addresses ?? []
      sendTo = testAddresses[0] ?? ''
      return []
    }
    const found = (await rest<Schemas['ValidateResult']>('POST', 'validate', { text })).addresses ?? []
    typed.data = blank(found.map((a) => a.carried))
    return found
  }

  onMount(() => addresses.read(load))

  async function submit() {
    // The values are joined as text, so that long integers keep their digits.
    const fields = [data.trim(), filled(typed.data)].map((object) => object.replace(/^\{(.*)\}$/s, '$1').trim())
    const others = filled({ attributes: typed.user, sendTo, text: draft?.() })
    const sample = `{"data": {${fields.filter(Boolean).join()}}, ${others.slice(1)}`
    try {
      if (!key) JSON.parse(sample)
    } catch (error) {
      throw new Error('Write the other values as in {"total": 12.5}.', { cause: error })
    }
    result = await rest(
      'POST',
      draft ? 'destinations/preview' : `destinations/${status.name}/test`,
      key ? { key } : sample,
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
    <p class={outcome === 'delivered' ? 'notice' : 'failure'} role="status">
      {outcome === 'delivered' ? `Delivered: HTTP status ${code}.` : `Not delivered: ${error ?? `HTTP status ${code}`}`}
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
      {#each Object.keys(typed.data) as name (name)}
        <TextField
          label={name}
          hint={status.channel
            ? 'An example, sent as text. For a number, leave it empty and use Other values.'
            : 'Enter your own: the test goes there.'}
          bind:value={typed.data[name]!}
          {required}
        />
      {/each}
      {#each Object.keys(typed.user) as name (name)}
        <TextField label={name} bind:value={typed.user[name]!} required={needed.includes(name)} />
      {/each}
      {#if addresses.error}<p class="warning">{addresses.error}</p>{/if}
      <Field label="Other values" hint="Optional JSON. In the other tool, look for the user usher-test.">
        {#snippet children(control)}
          <textarea class="mono" rows="3" bind:value={data} placeholder={'{"total": 12.5}'} {...control}></textarea>
        {/snippet}
      </Field>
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
