<script lang="ts">
  import type { Schemas } from '../api'
  import { rest } from '../rest'
  import { who } from '../who.svelte'

  /** Creates a public write key, or takes one that exists. */
  let { key = $bindable() }: { key: string } = $props()

  let name = $state('website')
  let site = $state('')
  let trouble = $state('')
  let waits = $state(false)
  let created = $state.raw<Schemas['CreatedKey']>()

  async function create(event: SubmitEvent) {
    event.preventDefault()
    ;[waits, trouble] = [true, '']
    try {
      const origins = site ? [new URL(site).origin] : []
      created = await rest<Schemas['CreatedKey']>('POST', 'keys', { name: name.trim(), public: true, origins })
      key = created.key
    } catch (error) {
      trouble = (error as Error).message
    }
    waits = false
  }
</script>

<p class="quiet">
  A public key may be embedded in pages. It sends events, and reads only what you make visible to browsers.
</p>
{#if who.admin && !key}
  <form onsubmit={create}>
    <label>Key name <input bind:value={name} required maxlength="64" autocomplete="off" /></label>
    <label>
      Only from this site (optional)
      <input bind:value={site} type="url" pattern="https?://.+" placeholder="https://shop.example" />
    </label>
    <button class="button main" disabled={waits}>Create write key</button>
  </form>
  {#if trouble}<p role="alert">{trouble}</p>{/if}
{:else if !key}
  <p>An administrator can create one here, or with <code>usher keys create website --public</code>.</p>
{/if}
<label class="long">
  Write key
  <input
    class="mono"
    value={key}
    oninput={(e) => (key = e.currentTarget.value.trim())}
    placeholder="or paste a public key that you have"
    autocomplete="off"
    spellcheck="false"
  />
</label>
{#if created?.key === key}
  <label class="long">
    Signing secret
    <input class="mono" value={created.secret} readonly onfocus={(e) => e.currentTarget.select()} />
  </label>
  <p>Copy the secret now: it is shown only once. Your server needs it for logins. Never put it in a page.</p>
  {#each created.notes ?? [] as note (note)}<p role="status">Note: {note}</p>{/each}
{/if}
