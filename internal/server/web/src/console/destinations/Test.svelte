<script lang="ts">
  import { onMount } from 'svelte'
  import type { Schemas } from '../api'
  import Dialog from '../manage/Dialog.svelte'
  import Field from '../manage/Field.svelte'
  import { Latest } from '../manage/request.svelte'
  import { getResource } from '../manage/resource'
  import TextField from '../manage/TextField.svelte'
  import { rest } from '../rest'
  import MemberField from './MemberField.svelte'
  import Request from './Request.svelte'
  import type { Status } from './words'

  /** Sends one request to a destination, and shows it with the response. */
  let { status, close }: { status: Status; close: () => void } = $props()

  let key = $state('')
  let data = $state('')
  let result = $state.raw<Schemas['DestinationTestResult']>()
  let typed = $state<Record<'data' | 'user', Record<string, string>>>({ data: {}, user: {} })
  const addresses = new Latest<Schemas['ControlAddress'][]>()
  const required = $derived(addresses.value?.some((a) => a.required) && !Object.values(typed.data).some(Boolean))

  const blank = (names: string[]) => Object.fromEntries(names.map((name) => [name, '']))
  const filled = (values: object) => JSON.stringify(values, (_, value: unknown) => value || undefined)

  /** Offers a field for each carried address, and for each attribute that a formula reads. */
  async function load() {
    const { text } = await getResource('destination', status.name)
    const found = (await rest<Schemas['ValidateResult']>('POST', 'validate', { text })).addresses ?? []
    const attributes = text.match(/(?<=formula\b.*\buser\.\??)\w+/g) ?? []
    typed = { data: blank(found.map((a) => a.carried)), user: blank(attributes) }
    return found
  }

  onMount(() => addresses.read(load))

  async function submit() {
    // The values are joined as text, so that long integers keep their digits.
    const fields = [data.trim(), filled(typed.data)].map((object) => object.replace(/^\{(.*)\}$/s, '$1').trim())
    const sample = `{"data": {${fields.filter(Boolean).join()}}, "attributes": ${filled(typed.user)}}`
    try {
      if (!key) JSON.parse(sample)
    } catch (error) {
      throw new Error('Write the other values as in {"total": 12.5}.', { cause: error })
    }
    result = await rest('POST', `destinations/${status.name}/test`, key ? { key } : sample)
  }
</script>

<Dialog title="Test {status.name}" verb={result ? undefined : 'Send test'} {submit} {close}>
  {#if result?.response}
    {@const { outcome, status: code, body, error } = result.response}
    <p class={outcome === 'delivered' ? 'notice' : 'failure'} role="status">
      {outcome === 'delivered' ? `Delivered: HTTP status ${code}.` : `Not delivered: ${error ?? `HTTP status ${code}`}`}
    </p>
    {#if body}<h3>Response</h3>
      <pre>{body}</pre>{/if}
    <h3>Request</h3>
    <Request request={result.request} />
  {:else}
    <MemberField label="Send to" audience={status.audience ?? ''} bind:key />
    {#if key}
      <p class="warning">A real person may get this message.</p>
    {:else}
      {#each Object.keys(typed.data) as name (name)}
        <TextField label={name} hint="Enter your own: the test goes there." bind:value={typed.data[name]!} {required} />
      {/each}
      {#each Object.keys(typed.user) as name (name)}<TextField label={name} bind:value={typed.user[name]!} />{/each}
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
