<script lang="ts">
  import type { Snippet } from 'svelte'

  /** Where there is nothing yet: a sentence, and the one command that ends it. */
  let { title, command, children, other }: { title: string; command: string; children: Snippet; other?: Snippet } = $props() // other: another way
  let copied = $state(false)

  async function copy() {
    await navigator.clipboard.writeText(command)
    copied = true
  }
</script>

<div>
  <h2>{title}</h2>
  <p class="quiet">{@render children()}</p>
  <pre>{command}</pre>
  <p class="ways"><button class="button" onclick={copy}>{copied ? 'Copied' : 'Copy'}</button>{@render other?.()}</p>
</div>

<style>
  div {
    padding: 36px 32px;
  }
  h2 {
    margin-bottom: 4px;
    font-size: 17px;
    font-weight: 620;
    line-height: 24px;
  }
  .ways {
    display: flex;
    flex-wrap: wrap;
    gap: 8px;
  }
  pre {
    max-width: 560px;
    margin: 16px 0;
    border-radius: 6px;
    padding: 12px 14px;
    background: var(--sunk);
    overflow-x: auto;
    white-space: pre-wrap;
  }
</style>
