<script lang="ts">
  interface Props {
    name: string
    taken: string[]
    /** One submit button each. */
    actions: string[]
    submit: (name: string, action: string) => void
  }

  /** Names a carried field. A name in use is refused, because it would replace that field. */
  let { name, taken, actions, submit }: Props = $props()

  let input: HTMLInputElement

  function onsubmit(e: SubmitEvent) {
    e.preventDefault()
    submit(input.value.trim(), (e.submitter as HTMLButtonElement).value)
  }
</script>

<form {onsubmit}>
  <input
    bind:this={input}
    aria-label="Field name"
    placeholder="Field name, such as cart"
    value={name}
    required
    oninput={() => input.setCustomValidity(taken.includes(input.value.trim()) ? 'Another field has this name.' : '')}
    autocomplete="off"
    spellcheck="false"
  />
  <div class:menu={actions.length > 1}>
    {#each actions as action (action)}
      <button class={actions.length > 1 ? 'option' : 'button'} value={action}>{action}</button>
    {/each}
  </div>
</form>

<style>
  form {
    width: min(280px, calc(100vw - 60px));
  }
  input {
    flex: 1;
    min-width: 0;
  }
  .menu {
    width: 100%;
  }
</style>
