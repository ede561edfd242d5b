<script lang="ts">
  import type { Draft, Finding } from './draft.svelte'
  import { forBuilder } from './findings'
  import HistoryNote from './HistoryNote.svelte'
  import { patch } from './patch'
  import type { RecordedFinding } from './recorded'

  /** The errors, warnings and notes about one control. */
  let { draft, findings }: { draft: Draft; findings: RecordedFinding[] } = $props()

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
    {@const { words, details } = forBuilder(f)}
    <div class="finding {f.severity}">
      {#if f.gap || f.discards || f.history}<HistoryNote finding={f} />{:else}{words}{/if}
      {#if f.nearest && f.line}<button class="button" onclick={() => replace(f)}>Replace with {f.nearest}</button>{/if}
      {#if f.edit}
        {@const { label, yaml } = f.edit}
        <button class="button" onclick={() => draft.edit((text) => patch(text, yaml))}>{label}</button>
      {/if}
      {#if details && !(f.gap || f.discards || f.history)}
        <details>
          <summary>Technical details</summary>
          <p>{details}</p>
        </details>
      {/if}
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
  details {
    color: var(--ink-2);
    font-size: 12px;
  }
  summary {
    width: fit-content;
    line-height: 24px;
    cursor: pointer;
  }
</style>
