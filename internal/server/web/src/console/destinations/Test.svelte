<script lang="ts">
  import type { Schemas } from '../api'
  import Dialog from '../manage/Dialog.svelte'
  import Field from '../manage/Field.svelte'
  import { rest } from '../rest'
  import MemberField from './MemberField.svelte'
  import Request from './Request.svelte'
  import type { Status } from './words'

  /** Sends one request to a destination, and shows it with the response. */
  let { status, close }: { status: Status; close: () => void } = $props()

  let key = $state('')
  let data = $state('')
  let result = $state.raw<Schemas['DestinationTestResult']>()

  async function submit() {
    const carried = data.trim() || '{}'
    try {
      if (!key) JSON.parse(carried)
    } catch (error) {
      throw new Error('The carried values are not valid JSON.', { cause: error })
    }
    // The values are passed on as text, so that long integers keep their digits.
    result = await rest('POST', `destinations/${status.name}/test`, key ? { key } : `{"data": ${carried}}`)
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
    <MemberField label="Send" audience={status.audience ?? ''} bind:key />
    {#if key}
      <p class="warning">This sends the member's latest transition, so a real person may get a message.</p>
    {:else}
      <Field label="Carried values" hint="Optional JSON. The entry belongs to the user usher-test.">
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
