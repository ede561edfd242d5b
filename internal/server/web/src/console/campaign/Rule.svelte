<script lang="ts">
  import type { Snippet } from 'svelte'
  import type { Stored } from '../drafts'
  import { capitalized, nouns } from '../nouns'

  /** An audience's rule as a sentence, with a line for each condition of a group. */
  let {
    stored,
    noun,
    label = 'Rule',
    children,
  }: { stored: Stored; noun: string; label?: string; children?: Snippet } = $props()

  const lines = $derived(stored.rule ?? [])
  const opensGroup = (i: number) => (lines[i + 1]?.depth ?? 0) > lines[i]!.depth
</script>

<section class="card panel" aria-label={label}>
  {@render children?.()}
  <p class="rule">
    {#each lines as line, i (i)}
      <span style:padding-left="{24 * line.depth}px">
        <b>{i ? (line.join ?? '') : noun === 'user' ? 'Users who' : `${capitalized(nouns(noun))} that`}</b>
        {line.text}{opensGroup(i) ? ':' : i === lines.length - 1 ? '.' : ''}
      </span>
    {/each}
  </p>
  {#if stored.terms}<p class="quiet">{stored.terms.join(' ')}</p>{/if}
</section>

<style>
  section.panel {
    gap: 4px;
  }
  .rule {
    font-size: 16px;
    line-height: 26px;
  }
  span {
    display: block;
  }
</style>
