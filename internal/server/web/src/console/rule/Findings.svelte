<script lang="ts">
  import type { Draft, Finding } from './draft.svelte'
  import { inWords } from './findings'
  import HistoryNote from './HistoryNote.svelte'

  /** The errors, warnings and notes about one control. */
  let { draft, findings }: { draft: Draft; findings: Finding[] } = $props()

  function replace(f: Finding) {
    draft.edit((text) => {
      const all = text.split('\n')
      const line = all[f.line! - 1]!
      const at = [...line].slice(0, f.column! - 1).join('').length
      all[f.line! - 1] = line.slice(0, at) + line.slice(at).replace(/^["']?[\w.-]+["']?/, f.nearest!)
      return all.join('\n')
    })
  }
</script>

<div aria-live="polite">
  {#each findings as f, i (i)}
    <div class="finding {f.severity}">
      {#if f.gap || f.discards || f.history}<HistoryNote finding={f} />{:else}{inWords(f)}{/if}
      {#if f.nearest && f.line}<button class="button" onclick={() => replace(f)}>Replace with {f.nearest}</button>{/if}
    </div>
  {/each}
</div>

<style>
  .finding {
    margin-top: 4px;
    border-left: 2px solid currentColor;
    padding-left: 8px;
    color: var(--ink-2);
    font-size: 13px;
    line-height: 20px;
    overflow-wrap: anywhere;
  }
  .error {
    color: var(--error);
  }
  .warning {
    color: var(--attention);
  }
  button {
    height: 26px;
    color: var(--ink);
  }
</style>
