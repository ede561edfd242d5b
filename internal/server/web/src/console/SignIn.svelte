<script lang="ts">
  import { who } from './who.svelte'

  let name = $state('')
  let password = $state('')
  let trouble = $state('')
  let waits = $state(false)

  async function enter(event: SubmitEvent) {
    event.preventDefault()
    waits = true
    try {
      await who.enter(name, password)
    } catch (error) {
      ;[trouble, password, waits] = [(error as Error).message, '', false]
    }
  }
</script>

<main>
  <form class="card" onsubmit={enter}>
    <h1>Sign in to Usher</h1>
    {#if who.oidc}<a class="button main" href="console/oidc/login">Use single sign-on</a>{/if}
    {#if who.accounts || !who.oidc}
      <label for="name">Name</label>
      <!-- svelte-ignore a11y_autofocus -->
      <input id="name" bind:value={name} autocomplete="username" autocapitalize="off" spellcheck="false" required autofocus />
      <label for="password">Password</label>
      <input id="password" bind:value={password} type="password" autocomplete="current-password" required />
      {#if trouble}<p class="trouble" role="alert">{trouble}</p>{/if}
      <button class="button" class:main={!who.oidc} disabled={waits}>Sign in</button>
      <p class="quiet">No account? An operator can create one: <code>usher accounts create NAME</code></p>
    {/if}
  </form>
</main>

<style>
  main {
    display: grid;
    min-height: 100vh;
    place-items: center;
    padding: 20px;
  }
  form {
    display: grid;
    gap: 4px;
    width: min(360px, 100%);
    padding: 28px;
  }
  h1 {
    margin-bottom: 12px;
    font-size: 22px;
    font-weight: 620;
    line-height: 28px;
  }
  label {
    margin-top: 8px;
    font-weight: 560;
  }
  input {
    height: 36px;
    border: 1px solid var(--edge);
    border-radius: 6px;
    padding: 0 10px;
    background: var(--page);
  }
  .button {
    justify-content: center;
    height: 36px;
    margin: 20px 0 12px;
  }
  .trouble {
    margin-top: 12px;
    color: var(--error);
    font-weight: 560;
  }
</style>
