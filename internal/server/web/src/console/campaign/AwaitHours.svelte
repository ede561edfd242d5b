<script lang="ts">
  import { live } from '../live.svelte'
  import { debounced, Latest } from '../manage/request.svelte'
  import { counted } from '../nouns'
  import { when } from '../words'
  import { type Forecast, quickPreview } from './reach'

  /** Says how many people only `enter_during` keeps out of a stored audience. That reads users, so it is not polled. */
  let { yaml, scope }: { yaml: string; scope?: string } = $props()

  const preview = new Latest<Forecast>()
  const text = $derived(yaml) // reading the same definition again starts no new count
  const waiting = $derived(preview.value?.recipients?.[0]?.awaitHours)

  $effect(() => {
    const definitions = text
    return debounced(preview, (signal) => quickPreview(definitions, signal))
  })
</script>

{#if preview.error}
  <p class="quiet">Those who wait for the sending hours could not be counted: {preview.error}</p>
{:else if preview.value && waiting}
  <p class="notice" role="status">
    <b>Not entered yet: about {counted(waiting, scope)}</b>, as of {when(preview.value.at, live.now)}. They wait only
    for the sending hours, and enter then if they still match and the campaign has not ended.
  </p>
{/if}

<style>
  p {
    margin: 0 18px 10px;
  }
  p.notice {
    white-space: normal;
  }
</style>
