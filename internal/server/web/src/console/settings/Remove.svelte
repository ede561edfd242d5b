<script lang="ts">
  import type { Snippet } from 'svelte'
  import Dialog from '../manage/Dialog.svelte'
  import { rest } from '../rest'

  /** A row's button that removes a credential from `collection` after a confirmation. */
  let {
    verb,
    collection,
    name,
    done,
    children,
  }: { verb: string; collection: string; name: string; done: () => Promise<void>; children: Snippet } = $props()
  let asking = $state(false)

  async function submit() {
    await rest('DELETE', `${collection}/${encodeURIComponent(name)}`)
    await done()
    asking = false
  }
</script>

<button class="button small" aria-label="{verb} {name}" onclick={() => (asking = true)}>{verb}</button>
{#if asking}
  <Dialog title="{verb} {name}?" {verb} danger {submit} close={() => (asking = false)}>
    <p>{@render children()}</p>
  </Dialog>
{/if}
