<script lang="ts">
  import type { Status } from '../destinations/words'
  import { count } from '../words'

  /** Says what the end of a pause sends. `limit` is how long a message may wait, and `skip` drops them all. */
  let {
    messages,
    pending,
    limit,
    skip = $bindable(),
  }: { messages: Status[]; pending: number; limit: string; skip: boolean } = $props()
</script>

<p>
  {pending ? `Up to ${count(pending, 'message')} ${pending === 1 ? 'is' : 'are'} waiting.` : 'No message is waiting.'}
  {#if messages.some((m) => m.deferred)}This count leaves out messages that wait for the channel’s hours.{/if}
  A message that has waited longer than {limit} is skipped. It is also skipped if the person no longer matches the rule, or
  may no longer be contacted on this channel.
</p>
<label class="check"><input type="checkbox" bind:checked={skip} />Skip the messages that are due so far</label>
