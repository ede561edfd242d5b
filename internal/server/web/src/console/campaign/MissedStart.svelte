<script lang="ts">
  import { drafts, type Stored } from '../drafts'
  import { editor } from '../route.svelte'
  import { set } from '../rule/text'
  import { who } from '../who.svelte'
  import { datesOf, suggestedStart } from './dates'
  import { definitionOf } from './original.svelte'

  /** Offers a new start for an announcement that was not active everywhere at its start. */
  let { key, stored }: { key: string; stored: Stored } = $props()

  function draftNewStart() {
    const begun = drafts.get(key) ?? { text: stored.yaml, stored }
    const start = suggestedStart(Date.now(), datesOf(definitionOf(begun.text)).tz)
    drafts.set(key, { ...begun, text: set(begun.text, ['schedule', 'start'], start) })
    location.hash = editor(key)
  }
</script>

<div class="warning heading" role="status">
  <p>
    This announcement was still being prepared at its start, or was paused, so it may have missed people. A new start
    reaches only the people who were missed. It also cancels unsent messages, so first wait until the funnel shows none
    as pending or waiting.
  </p>
  {#if who.editor}<button class="button" onclick={draftNewStart}>Choose a new start</button>{/if}
</div>

<style>
  p {
    flex: 1 1 320px;
    white-space: normal;
  }
</style>
