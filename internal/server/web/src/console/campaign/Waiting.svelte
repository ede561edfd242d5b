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
  {#if messages.some((m) => m.deferred)}That leaves out any that wait for the channel’s hours.{/if}
  One that has waited longer than {limit} is skipped. So is one for a person who has stopped matching the rule, or whom the
  channel may no longer reach.
</p>
<label class="check"><input type="checkbox" bind:checked={skip} />Skip the messages that are due so far</label>
