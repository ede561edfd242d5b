<script lang="ts">
  import type { Dates } from '../timing/dates'
  import DatesPicker from '../timing/DatesPicker.svelte'
  import type { Hours } from '../timing/hours'
  import HoursPicker from '../timing/HoursPicker.svelte'
  import NeedsLevel from '../timing/NeedsLevel.svelte'
  import type { Draft } from './draft.svelte'
  import { patchAt } from './patch'
  import type { Slot } from './sentence'
  import { plain } from './text'

  /** Edits the hours of `time` and `enter_during`, or the dates of `schedule`. */
  let { draft, slot, done }: { draft: Draft; slot: Slot; done: () => void } = $props()

  const path = $derived([...slot.path, slot.key])
  const value = $derived((plain(draft.doc, path) ?? {}) as Dates & Hours)
  const put = (to: Dates | Hours) => draft.edit((text) => patchAt(text, path, to))

  function submit(e: SubmitEvent) {
    e.preventDefault()
    done()
  }
</script>

<form onsubmit={submit}>
  {#if slot.kind === 'dates'}
    <DatesPicker startRequired={value.announce} bind:value={() => value, put} />
  {:else}
    <HoursPicker personal={!draft.scope} bind:value={() => value, put} />
  {/if}
  {#if slot.key === 'time'}
    <p class="quiet">
      Members exit when these hours end. To keep messages out of the night, add the setting “sending hours” instead.
    </p>
  {:else}
    <NeedsLevel />
  {/if}
  <button class="button">Done</button>
</form>

<style>
  form {
    width: min(560px, calc(100vw - 60px));
  }
  form > :global(:not(button)) {
    width: 100%;
  }
</style>
