<script lang="ts">
  import type { Schemas } from '../api'
  import Dialog from '../manage/Dialog.svelte'
  import { rest } from '../rest'
  import { count, short } from '../words'

  /** Erases users after a confirmation. `close` is told whether it did. */
  let { keys, close }: { keys: string[]; close: (erased: boolean) => void } = $props()

  let linked = $state(true)
  let erased = $state.raw<Schemas['ErasureResult'][]>()
  const unknown = $derived(erased?.filter((r) => !r.found).map((r) => r.key) ?? [])
  const merged = $derived(erased?.filter((r) => r.found && r.linked).length ?? 0)

  async function submit() {
    erased = (await rest<Schemas['EraseResult']>('POST', 'erasures', { keys, linked })).erased
  }
</script>

<Dialog
  title="Erase {keys.length === 1 ? short(keys[0]!, 60) : count(keys.length, 'user')}{erased ? '' : '?'}"
  verb={erased ? undefined : 'Erase permanently'}
  danger
  {submit}
  close={() => close(!!erased)}
>
  {#if erased}
    <p class="notice" role="status">
      Erased {count(erased.length - unknown.length, 'ID')}{merged ? `, including ${count(merged, 'merged ID')}` : ''}.
    </p>
    {#if unknown.length}
      <p class="warning">Nothing was stored for {unknown.join(', ')}: mistyped, expired or already erased.</p>
    {/if}
  {:else}
    <p>This deletes the events, traits, memberships and delivery history. It cannot be undone, and may take minutes.</p>
    <p>
      No exit is sent, so remove the user from your destinations yourself. Delete the user at the source too, or later
      activity starts a new profile.
    </p>
    <label class="check"><input type="checkbox" bind:checked={linked} />Also erase merged anonymous IDs</label>
  {/if}
</Dialog>
