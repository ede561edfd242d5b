<script lang="ts">
  import { onMount } from 'svelte'
  import type { Channel } from '../destinations/channel'
  import { Latest } from '../manage/request.svelte'
  import { listDeclared } from '../rule/entities'
  import DatesAndHours from './DatesAndHours.svelte'
  import { definitionOf, Original } from './original.svelte'
  import { type Cap, schedule } from './schedule'

  /**
   * Says when a person gets a campaign's message, and how often. `yaml` is the text of its audience.
   * `brief` leaves out the dates and hours.
   */
  let { yaml, channel, brief = false }: { yaml: string; channel: Channel; brief?: boolean } = $props()

  const caps = new Latest<Cap[]>()
  const definition = $derived(definitionOf(yaml))
  const original = new Original(() => definition)

  onMount(() => void caps.read(() => listDeclared<Cap>('cap')))
</script>

{#if original.rule?.when}
  <p data-testid="schedule">{schedule(original.rule, channel, caps.value)}</p>
  {#if !brief}<DatesAndHours {definition} originals={original.chain} channels={[channel]} />{/if}
{/if}

<style>
  p {
    font-size: 16px;
    line-height: 24px;
    overflow-wrap: anywhere;
  }
</style>
