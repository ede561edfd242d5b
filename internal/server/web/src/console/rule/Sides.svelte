<script lang="ts">
  import { onMount } from 'svelte'
  import { nouns } from '../nouns'
  import { number } from '../words'
  import { type Draft, type Forecast, parts } from './draft.svelte'
  import { sentence } from './sentence'
  import { bars, given, meets } from './sides'
  import { type Path, plain, read } from './text'

  /** While somebody chooses a number: how many people lie on either side of it, or how many events of 100. */
  let { draft, path, value, times = false, seen }: { draft: Draft; path: Path; value: (at: unknown) => unknown; times?: boolean; seen?: [number, number][] } = $props()

  let told = $state.raw<Forecast>()

  // Who lies where does not depend on the number itself, so it is asked once.
  onMount(() => {
    if (seen) return
    const ended = new AbortController()
    const spread = sentence(draft.doc).find((l) => l.path.join('.') === path.join('.'))?.order
    void parts({ definitions: draft.text, spread }, ended.signal, (f) => (told = f)).catch(() => {}) // what is chosen holds without
    return () => ended.abort()
  })

  const before = $derived(draft.stored.version ? given(value(plain(read(draft.stored.yaml), path))) : undefined)
  const now = $derived(given(value(plain(draft.doc, path))))
  const all = $derived(seen ?? told?.spread ?? [])
  const share = $derived(told ? told.of / told.done : 1)
  const shown = $derived(bars(all, before, now, times))
  const top = $derived(Math.max(1, ...shown.map((b) => b.both + b.added + b.lost + b.neither)))
  const sum = (which: (n: number) => boolean) => Math.round(share * all.reduce((n, [at, people]) => n + (which(at) ? people : 0), 0))
  const about = $derived(share > 1 ? '≈ ' : '')
  const inside = $derived(sum((n) => meets(n, now)))
  const outside = $derived(sum((n) => !meets(n, now)))
  const added = $derived(before ? sum((n) => meets(n, now) && !meets(n, before)) : 0)
  const lost = $derived(before ? sum((n) => !meets(n, now) && meets(n, before)) : 0)
  const states = ['neither', 'lost', 'both', 'added'] as const
</script>

{#if all.length}
  <figure>
    <figcaption>{seen ? 'Distribution per 100 recent events' : `Distribution of ${nouns(draft.scope)} ${draft.scope ? 'that' : 'who'} meet the other conditions`}</figcaption>
    <ol>
      {#each shown as b, i (i)}
        {@const n = Math.round(share * (b.both + b.added + b.lost + b.neither))}
        <li title="{b.of}: {about}{number(n)}">
          <span class="n">{n ? number(n) : ''}</span>
          <span class="bar">{#each states as s (s)}{#if b[s]}<i class={s} style:height="{(b[s] / top) * 64}px"></i>{/if}{/each}</span>
          <span class="unseen">: </span><span class="label">{b.label}</span>
        </li>
      {/each}
    </ol>
    <p role="status">
      <b>{about}{number(inside)}</b> matching, <b>{about}{number(outside)}</b> not matching{#if added}; <b class="more">{about}{number(added)} more</b> than the active version{/if}{#if lost}; <b>{about}{number(lost)} fewer</b> than the active version{/if}
    </p>
  </figure>
{/if}

<style>
  figure {
    width: min(400px, calc(100vw - 60px));
    margin: 0;
    padding: 6px 8px 4px;
  }
  figcaption,
  p {
    color: var(--ink-2);
    font-size: 12px;
    line-height: 16px;
  }
  ol {
    display: flex;
    gap: 6px;
    margin: 6px 0;
  }
  li {
    display: flex;
    flex: 1 1 0;
    flex-direction: column;
    min-width: 0;
    font-size: 12px;
    line-height: 16px;
    text-align: center;
    font-variant-numeric: tabular-nums;
  }
  .n {
    flex: 1;
    display: flex;
    align-items: end;
    justify-content: center;
    min-height: 18px;
    font-weight: 620;
  }
  .bar {
    display: flex;
    flex-direction: column-reverse;
    border-bottom: 1px solid var(--edge);
  }
  .label {
    color: var(--ink-2);
    font-size: 11px;
    white-space: nowrap;
  }
  i {
    min-height: 1px;
    background: var(--line);
  }
  i:last-child {
    border-radius: 3px 3px 0 0;
  }
  .both {
    background: var(--in-fill);
  }
  .added {
    background: var(--draft);
  }
  .lost {
    background: repeating-linear-gradient(135deg, var(--in-soft) 0 3px, var(--in-fill) 3px 4px);
  }
  b {
    color: var(--ink);
    font-weight: 620;
  }
  .more {
    color: var(--draft);
  }
</style>
