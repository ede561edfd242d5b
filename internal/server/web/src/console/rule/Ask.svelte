<script lang="ts">
  import { onMount, type Snippet } from 'svelte'

  /** Asks before something that people notice. */
  let { title, yes, act, cancel, children }: { title: string; yes: string; act: () => void; cancel: () => void; children: Snippet } = $props()
  let of = $state<HTMLDialogElement>()

  onMount(() => of!.showModal())
</script>

<dialog bind:this={of} aria-labelledby="asked" onclose={cancel}>
  <h2 id="asked">{title}</h2>
  {@render children()}
  <p class="ways">
    <button class="button" onclick={cancel}>Cancel</button>
    <button class="button main" onclick={act}>{yes}</button>
  </p>
</dialog>

<style>
  dialog {
    width: min(460px, calc(100vw - 40px));
    margin: auto;
    border: 1px solid var(--line);
    border-radius: 8px;
    padding: 24px;
    background: var(--card);
    color: var(--ink);
  }
  dialog::backdrop {
    background: #0006;
  }
  h2 {
    margin-bottom: 8px;
    font-size: 17px;
    font-weight: 620;
    line-height: 24px;
  }
  .ways {
    display: flex;
    justify-content: flex-end;
    gap: 8px;
    margin-top: 20px;
  }
</style>
