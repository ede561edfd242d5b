<script lang="ts">
  import { route } from '../route.svelte'
  import { who } from '../who.svelte'

  /** Creates the first administrator account with the setup code that the node printed. */

  let code = $state('')
  let name = $state('')
  let password = $state('')
  let trouble = $state('')
  let waits = $state(false)

  // The code leaves the address, and so the browser's history.
  $effect(() => {
    const given = route.query.get('code')
    if (given === null) return
    code = given
    route.set('code')
  })

  async function create(event: SubmitEvent) {
    event.preventDefault()
    waits = true
    try {
      const response = await who.send('POST', 'console/setup', { code: code.trim(), name: name.trim(), password })
      // The reload reopens the live stream with the new session.
      if (response.ok) location.reload()
      else trouble = (await response.json()).message
    } catch (error) {
      trouble = (error as Error).message
    }
    waits = false
  }
</script>

<p class="quiet">
  Write keys need an administrator. After this step everybody signs in, and every API call needs a token. The code is in
  the <code>setup</code> link that <code>usher serve</code> printed.
</p>
<form onsubmit={create}>
  <label>Setup code <input bind:value={code} required autocomplete="off" spellcheck="false" /></label>
  <label>Account name <input bind:value={name} required autocomplete="username" autocapitalize="off" /></label>
  <label>
    Password, 12 characters or more
    <input bind:value={password} type="password" required minlength="12" autocomplete="new-password" />
  </label>
  <button class="button main" disabled={waits}>Create account</button>
</form>
{#if trouble}<p role="alert">{trouble}</p>{/if}
