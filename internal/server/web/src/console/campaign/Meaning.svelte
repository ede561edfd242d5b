<script lang="ts">
  import type { Status } from '../destinations/words'
  import { live } from '../live.svelte'
  import { audience } from '../route.svelte'
  import { who } from '../who.svelte'
  import { stateOf } from './state'

  /** Says why a campaign does not send, and what happens meanwhile. */
  let { messages }: { messages: Status[] } = $props()

  const { meaning, paused } = $derived(stateOf(messages))
  const row = $derived(live.row(messages[0]?.audience ?? ''))
  const suspendedBy = $derived(messages[0]?.suspendedBy)
  const dilutes = $derived(paused && !suspendedBy && row?.is.measured && row.status === 'active')
  const channel = $derived(messages.find((m) => m.channelPaused || m.state === 'blocked')?.channel)
</script>

{#if meaning}
  <p class="warning" data-testid="meaning">
    {meaning}
    {#if dilutes}People who are skipped still count in the results, so a long pause makes the campaign look less
      effective.{/if}
    {#if suspendedBy}<a href={audience(suspendedBy)}>Open the audience</a>{/if}
    {#if channel && who.admin}<a href="#/channels/{channel}">Open the channel</a>{/if}
  </p>
{/if}
