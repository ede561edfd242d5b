<script lang="ts">
  import type { Status } from '../destinations/words'
  import { count } from '../words'

  interface Props {
    messages: Status[]
    pending: number
    /** How long a message may wait. */
    limit: string
    /** Drops them all. */
    skip: boolean
  }

  /** Says what the end of a pause sends. */
  let { messages, pending, limit, skip = $bindable() }: Props = $props()

  /** Those that wait for the sending hours are not among the pending ones. */
  const waiting = $derived(messages.reduce((sum, m) => sum + (m.waiting ?? 0), 0))
  const total = $derived(pending + waiting)
</script>

<p>
  {total ? `Up to ${count(total, 'message')} ${total === 1 ? 'is' : 'are'} waiting.` : 'No message is waiting.'}
  {#if waiting}That includes {count(waiting, 'message')} put off until the sending hours.{/if}
  A message that has waited longer than {limit}{waiting ? ' since it became due' : ''} is skipped. It is also skipped if the
  person no longer matches the rule, or may no longer be contacted on this channel.
</p>
<label class="check"><input type="checkbox" bind:checked={skip} />Skip the messages that are due so far</label>
{#if messages.some((m) => m.waitingUnknown)}
  <p class="warning">More may wait for the sending hours, but could not be counted. Skipping drops those too.</p>
{:else if skip && waiting}
  <p class="warning">Skipping also drops the {count(waiting, 'message')} put off until the sending hours.</p>
{/if}
