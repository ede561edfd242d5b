<script lang="ts">
  import Dialog from '../manage/Dialog.svelte'
  import type { Status } from './words'

  /** The ways to continue after a run that was held, because its source has changed too much. */
  let { status, start }: { status: Status; start: (options: object) => Promise<void> } = $props()

  let asking = $state<'accept' | 'announce'>()

  const underWay = $derived(status.state === 'queued' || status.state === 'running')

  async function submit(): Promise<void> {
    await start(asking === 'announce' ? { accept: true, announce: true } : { accept: true })
    asking = undefined
  }
</script>

<div class="actions">
  <button class="button" disabled={underWay} onclick={() => (asking = 'accept')}>Accept the change</button>
  {#if status.lastRun?.massChange}
    <button class="button" disabled={underWay} onclick={() => (asking = 'announce')}>Accept and announce</button>
  {/if}
</div>
{#if asking === 'announce'}
  <Dialog title="Announce the change?" verb="Run and send messages" danger {submit} close={() => (asking = undefined)}>
    <p>
      The run loads the source as it is now, and campaigns send their messages to everyone who enters because of it.
      Choose this for a real sale or restock. If the data is wrong, the messages are too, and cannot be taken back.
    </p>
  </Dialog>
{:else if asking}
  <Dialog title="Accept the change?" verb="Run and accept" {submit} close={() => (asking = undefined)}>
    {#if status.model}
      <p>
        The run loads the source as it is now. Audiences follow the new rows, but campaigns send no message for this
        change. If rows or columns are missing by mistake, the events that arrive meanwhile never get them.
      </p>
    {:else}
      <p>
        The run uses the source as it is now. If rows or columns are missing by mistake, users may lose traits and exit
        audiences.
      </p>
    {/if}
  </Dialog>
{/if}
