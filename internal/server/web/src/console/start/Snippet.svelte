<script lang="ts">
  import { snippets } from './snippets'

  /** The code to copy into a site. `gateway` is empty if the node has none, and `local` if only this machine reaches it. */
  let { key, gateway, local = false }: { key: string; gateway: string; local?: boolean } = $props()

  let url = $derived(gateway)
  let chosen = $state(0)
  let copied = $state('')
  let trouble = $state('')
  const all = $derived(snippets(url.trim(), key))
  const snippet = $derived(all[chosen])

  async function copy(code: string) {
    try {
      await navigator.clipboard.writeText(code)
      ;[copied, trouble] = [code, '']
    } catch {
      trouble = 'The browser did not allow copying. Select the snippet and copy it.'
    }
  }
</script>

{#if !gateway}
  <p>
    This node does not accept events over HTTP. Restart it with <code>--gateway 127.0.0.1:8080</code> and reload this page,
    or enter the address of a separate gateway.
  </p>
{:else if local}
  <p class="quiet">
    This address works only on this machine. For real visitors, start the node with <code>--gateway ADDRESS</code>.
  </p>
{/if}
<label class="long">
  Gateway address, as your visitors reach it
  <input bind:value={url} type="url" placeholder="https://events.example" spellcheck="false" />
</label>
{#if key.startsWith('server_')}
  <p role="alert">This is a server key. It must not appear in a page: use a public key.</p>
{:else if snippet}
  <div class="kinds" role="group" aria-label="Kind of snippet">
    {#each all as { title }, i (title)}
      <button class="button" aria-pressed={chosen === i} onclick={() => (chosen = i)}>{title}</button>
    {/each}
  </div>
  <p class="quiet">{snippet.hint}</p>
  <pre>{snippet.code}</pre>
  <p>
    <button class="button main" onclick={() => copy(snippet.code)}>
      {copied === snippet.code ? 'Copied' : 'Copy snippet'}
    </button>
  </p>
  {#if trouble}<p role="alert">{trouble}</p>{/if}
{:else}
  <p class="quiet">The snippet appears when the write key and the gateway address are valid.</p>
{/if}

<style>
  .kinds {
    display: flex;
    flex-wrap: wrap;
    gap: 6px;
  }
  [aria-pressed='true'] {
    border-color: var(--ink);
    background: var(--sunk);
  }
  pre {
    margin: 0;
    border-radius: 6px;
    padding: 12px 14px;
    background: var(--sunk);
    overflow-wrap: anywhere;
    white-space: pre-wrap;
  }
</style>
