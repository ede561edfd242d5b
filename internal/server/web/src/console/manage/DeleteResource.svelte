<script lang="ts">
  import type { Snippet } from 'svelte'
  import { navigateWhileShown } from '../route.svelte'
  import Dialog from './Dialog.svelte'
  import { deleteResource } from './resource'

  /** A button that deletes a stored resource after a confirmation, and then goes to `back`. */
  let { kind, name, back, children }: { kind: string; name: string; back: string; children: Snippet } = $props()
  let asking = $state(false)
  const navigate = navigateWhileShown()

  async function submit() {
    await deleteResource(kind, name)
    navigate(back)
  }
</script>

<button class="button" onclick={() => (asking = true)}>Delete</button>
{#if asking}
  <Dialog title="Delete {name}?" verb="Delete" danger {submit} close={() => (asking = false)}>
    <p>{@render children()}</p>
  </Dialog>
{/if}
