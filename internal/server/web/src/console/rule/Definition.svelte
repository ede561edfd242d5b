<script lang="ts">
  import { untrack } from 'svelte'
  import { ask } from '../ask'
  import { live } from '../live.svelte'
  import type { Draft, Finding } from './draft.svelte'
  import Sentence from './Sentence.svelte'
  import Yaml from './Yaml.svelte'

  /** A draft as a sentence and as YAML, with the node's findings. `compact` hides the YAML on phones. */
  let { draft, compact }: { draft: Draft; compact: boolean } = $props()

  let words = $state.raw<[string, string][]>()

  async function loadWords() {
    if (!words?.length) words = await ask<[string, string][]>('console/words').catch(() => [])
  }

  $effect(() => {
    if (live.lost === undefined) void untrack(loadWords)
  })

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

<section class="card rule" aria-label="Definition">
  <Sentence {draft} />
  <div class="yaml" class:compact>
    <h2>YAML <span class="quiet">synced with the builder</span></h2>
    {#if words}<Yaml {draft} {words} />{/if}
    <ul class="findings" aria-live="polite">
      {#each draft.checked?.findings ?? [] as f, i (i)}
        <li class={f.severity}>
          <b>{f.line ? `Line ${f.line}: ` : ''}{f.message}</b>
          {#if f.remedy}<p>{f.remedy}</p>{/if}
          {#if f.nearest && f.line}<button class="button" onclick={() => replace(f)}>
              Replace with {f.nearest}
            </button>{/if}
        </li>
      {/each}
    </ul>
  </div>
</section>

<style>
  .rule {
    display: grid;
    grid-template-columns: minmax(0, 9fr) minmax(0, 5fr);
    margin-bottom: 14px;
  }
  .yaml {
    min-width: 0;
    border-left: 1px solid var(--line);
    padding: 14px 0 0;
  }
  h2 {
    padding: 0 18px 6px;
    font-size: 13px;
    font-weight: 620;
  }
  h2 span {
    margin-left: 6px;
    font-weight: 400;
  }
  .findings li {
    border-top: 1px solid var(--line);
    padding: 8px 18px;
  }
  .findings b {
    font-weight: 620;
  }
  .findings .error b {
    color: var(--error);
  }
  .findings .warning b {
    color: var(--attention);
  }
  .findings .button {
    margin-top: 6px;
  }
  @media (max-width: 899px) {
    .rule {
      grid-template-columns: minmax(0, 1fr);
    }
    .yaml {
      border-top: 1px solid var(--line);
      border-left: 0;
    }
  }
  @media (max-width: 699px) {
    .compact {
      display: none;
    }
  }
</style>
