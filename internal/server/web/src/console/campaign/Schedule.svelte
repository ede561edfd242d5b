<script lang="ts">
  import { onMount } from 'svelte'
  import type { Channel } from '../destinations/channel'
  import { Latest } from '../manage/request.svelte'
  import { listDeclared } from '../rule/entities'
  import { isMapping, plain, read } from '../rule/text'
  import { type Cap, schedule } from './schedule'

  /** Says when a person gets a campaign's message, and how often. `yaml` is the text of its audience. */
  let { yaml, channel }: { yaml: string; channel?: Channel } = $props()

  const caps = new Latest<Cap[]>()
  const definition = $derived(plain(read(yaml), []))

  onMount(() => void caps.read(() => listDeclared<Cap>('cap')))
</script>

{#if isMapping(definition) && definition.when}
  <p data-testid="schedule">{schedule(definition, channel, caps.value)}</p>
{/if}

<style>
  p {
    font-size: 16px;
    line-height: 24px;
    overflow-wrap: anywhere;
  }
</style>
