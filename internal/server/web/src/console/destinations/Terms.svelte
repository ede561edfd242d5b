<script lang="ts">
  import { live } from '../live.svelte'
  import { span } from '../rule/sentence'
  import { count } from '../words'
  import type { Channel } from './channel'
  import { presetName } from './words'

  /** Says whom a channel sends to. */
  let { channel }: { channel: Channel } = $props()
  const { to, address, consent, exclude, limit } = $derived(channel)
</script>

{presetName(to)}: sends to each person's verified <code>{address.trait}</code>,
{#if consent === 'none'}even if they have opted out.{:else}if the consent <code>{consent}</code> is granted.{/if}
{#if exclude}Leaves out {live.nameOf(exclude)}.{/if}
{#if limit}At most {count(limit.count, 'message')} per person in {span(limit.within)}, over all campaigns.{/if}
