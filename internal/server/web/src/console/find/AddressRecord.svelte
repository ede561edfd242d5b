<script lang="ts">
  import type { Schemas } from '../api'
  import { live } from '../live.svelte'
  import { audience } from '../route.svelte'
  import { day } from '../settings/words'
  import { count } from '../words'

  /** Shows what channels know of an address, whichever IDs have it. */
  let { record }: { record: Schemas['SuppressRecord'] } = $props()
</script>

<ul aria-label="Record of the address">
  {#if record.blockedAt}<li>Blocked on every channel since {day(record.blockedAt)}</li>{/if}
  {#each Object.entries(record.optOuts ?? {}) as [consent, at] (consent)}
    <li>Opted out of {consent} on {day(at)}</li>
  {/each}
  {#each record.lists ?? [] as key (key)}
    <li>On the list <a href={audience(key)}>{live.nameOf(key)}</a></li>
  {/each}
  {#each Object.entries(record.messages ?? {}) as [channel, n] (channel)}
    <li>{count(n, 'message')} within the limit of the channel {channel}</li>
  {/each}
</ul>

<style>
  li {
    border-top: 1px solid var(--line);
    padding: 8px 0;
    overflow-wrap: anywhere;
  }
</style>
