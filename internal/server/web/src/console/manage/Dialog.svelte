<script lang="ts">
  import { onMount, type Snippet } from 'svelte'
  import './manage.css'
  import { Action } from './request.svelte'

  /** A modal form. It shows the error of `submit`, and stays open until its owner removes it. */
  let {
    title,
    verb,
    danger = false,
    submit,
    close,
    children,
  }: {
    title: string
    /** The submit button's label. Without one the dialog can only be closed. */
    verb?: string
    danger?: boolean
    submit?: () => Promise<unknown>
    close: () => void
    children: Snippet
  } = $props()
  const id = $props.id()
  const action = new Action()
  let dialog: HTMLDialogElement

  onMount(() => {
    const opener = document.activeElement as HTMLElement | null
    dialog.showModal()
    return () => queueMicrotask(() => opener?.focus())
  })

  function onsubmit(event: SubmitEvent) {
    event.preventDefault()
    if (verb && submit) void action.run(submit)
  }
</script>

<dialog bind:this={dialog} aria-labelledby={id} onclose={close} oncancel={(e) => action.busy && e.preventDefault()}>
  <form class="manage" {onsubmit} aria-busy={action.busy}>
    <h2 {id}>{title}</h2>
    {@render children()}
    {#if action.error}<p class="failure" role="alert">{action.error}</p>{/if}
    <div class="actions">
      <button type="button" class="button" disabled={action.busy} onclick={close}>{verb ? 'Cancel' : 'Close'}</button>
      {#if verb}<button class="button" class:main={!danger} class:danger disabled={action.busy}>{verb}</button>{/if}
    </div>
  </form>
</dialog>

<style>
  dialog {
    width: min(560px, calc(100vw - 32px));
    max-width: none;
    margin: auto;
    border: 1px solid var(--line);
    border-radius: 8px;
    padding: 24px;
    background: var(--card);
    color: var(--ink);
    text-align: left;
    white-space: normal;
  }
  dialog::backdrop {
    background: #0006;
  }
  dialog h2 {
    font-size: 17px;
    line-height: 24px;
    overflow-wrap: anywhere;
  }
  .actions {
    justify-content: flex-end;
  }
</style>
