<script lang="ts">
  import Chart from '../Chart.svelte'
  import { capitalized, nouns } from '../nouns'
  import { person } from '../route.svelte'
  import { number, observation, short, when } from '../words'
  import type { Draft, Observed } from './draft.svelte'

  /** What the draft would have done lately, beside the definition in force. */
  let { draft, key }: { draft: Draft; key: string } = $props()

  const minute = 60_000
  const spans: [string, number][] = [
    ['15 min', 15 * minute],
    ['2 h', 120 * minute],
    ['24 h', 1440 * minute],
    ['72 h', 4320 * minute],
  ]
  let span = $state.raw(spans[1]!)

  const many = $derived(nouns(draft.scope))
  const past = $derived(draft.past)
  const share = $derived(past ? past.of / past.done : 1)
  const all = (n: number) => Math.round(n * share)
  const about = (n: number) => (share > 1 && n > 0 ? '≈ ' : '') + number(all(n))
  const because = (p: { because: Observed[] }) => p.because.map((b) => observation(b.condition, b.observed)).join(', ')
  const there = $derived(draft.stored.version > 0)
  const until = $derived(draft.counted ? draft.forecast!.at : 0)

  $effect(() => (until ? draft.lookBack(draft.text, until, span[1]) : undefined))
</script>

<section class="card" aria-label="Backtest">
  <h2>
    Backtest over the last {span[0]}
    <span class="quiet" role="status">{!past ? 'reading past events' : past.done < past.of ? 'estimated, still counting' : ''}</span>
    <span class="tabs" role="group" aria-label="Backtest period">
      {#each spans as s (s[0])}<button aria-pressed={s === span} onclick={() => (span = s)}>{s[0]}</button>{/each}
    </span>
  </h2>
  {#if past}
    <dl>
      <div><dt>{there ? 'additional ' : ''}{many} would have entered</dt><dd class="figure new">{past.entered ? '+' : ''}{about(past.entered)}</dd></div>
      {#if there}
        <div><dt>{many} would not have entered</dt><dd class="figure">{about(past.leftOut)}</dd></div>
        <div><dt>unique members</dt><dd class="figure">{about(past.people.without)} → {about(past.people.with)}</dd></div>
      {/if}
      <div><dt>entries and exits</dt><dd class="figure">{there ? `${about(past.changes.without)} → ` : ''}{about(past.changes.with)}</dd></div>
    </dl>
    <Chart at={past.at} lines={[...(there ? [{ values: past.without.map(all), words: 'current' }] : []), { values: past.with.map(all), draft: true, words: 'draft' }]} />
    {#if past.begins >= past.at[0]!}<p class="quiet">No events are kept from before {when(past.begins, until)}.</p>{/if}
    {#each past.unknown ?? [] as u, i (i)}
      <p>Incomplete: <b>{u.condition}</b> is unknown for some {many}, because {u.reason}.</p>
    {/each}
    {#if past.new.length}
      <h3>{capitalized(many)} the draft would have added <span class="quiet">newest first</span></h3>
      <ul>
        {#each past.new.slice(0, 8) as p (p.key)}
          <li><a class="one-line" href={person(p.key, draft.key, p.at, key)} title={p.key}>{short(p.key, 32)}</a><span class="quiet">{when(p.at, until)}</span><span class="quiet one-line" title={because(p)}>{because(p)}</span></li>
        {/each}
      </ul>
    {/if}
  {/if}
</section>

<style>
  section {
    padding: 14px 18px 10px;
  }
  h2 {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 4px 8px;
    min-height: 28px;
    margin-bottom: 8px;
    font-size: 13px;
    font-weight: 620;
  }
  h2 > .quiet,
  h3 span {
    font-weight: 400;
  }
  h3 {
    margin: 12px 0 4px;
    font-size: 13px;
    font-weight: 620;
  }
  .tabs {
    display: flex;
    margin-left: auto;
    border: 1px solid var(--edge);
    border-radius: 6px;
    overflow: hidden;
  }
  .tabs button {
    height: 26px;
    border: 0;
    border-left: 1px solid var(--line);
    padding: 0 10px;
    background: none;
    color: var(--ink-2);
    font-size: 12px;
  }
  .tabs button:first-child {
    border: 0;
  }
  .tabs button:focus-visible {
    outline-offset: -3px;
  }
  .tabs [aria-pressed='true'] {
    background: var(--sunk);
    color: var(--ink);
    font-weight: 620;
  }
  dl {
    display: flex;
    flex-wrap: wrap;
    gap: 8px 30px;
    margin-bottom: 12px;
  }
  dl div {
    display: flex;
    flex-direction: row-reverse;
    align-items: center;
    gap: 10px;
  }
  dt {
    max-width: 120px;
    color: var(--ink-2);
    font-size: 12px;
    line-height: 16px;
  }
  dd {
    font-size: 22px;
    font-weight: 560;
    line-height: 28px;
  }
  .new {
    color: var(--draft);
  }
  li {
    display: grid;
    grid-template-columns: minmax(0, 200px) auto minmax(0, 1fr);
    gap: 16px;
    border-top: 1px solid var(--line);
    padding: 6px 0;
    font-variant-numeric: tabular-nums;
  }
  li a {
    font-weight: 560;
  }
</style>
