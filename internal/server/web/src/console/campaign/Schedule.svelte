<script lang="ts">
  import { onMount } from 'svelte'
  import type { Channel } from '../destinations/channel'
  import { Latest } from '../manage/request.svelte'
  import { listDeclared } from '../rule/entities'
  import { definitionOf, Original } from './original.svelte'
  import { type Cap, schedule } from './schedule'

  /** Says when a person gets a campaign's message, and how often. `yaml` is the text of its audience. */
  let { yaml, channel }: { yaml: string; channel?: Channel } = $props()

  const caps = new Latest<Cap[]>()
  const definition = $derived(definitionOf(yaml))
  const original = new Original(() => definition)

  onMount(() => void caps.read(() => listDeclared<Cap>('cap')))
</script>

{#if original.rule?.when}
  <p data-testid="schedule">{schedule(original.rule, channel, caps.value)}</p>
{/if}

<style>
  p {
    font-size: 16px;
    line-height: 24px;
    overflow-wrap: anywhere;
  }
</style>
