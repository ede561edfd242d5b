<script lang="ts">
  import { clock, number } from './words'

  /** How many people there were over time. The first line is what is, the second what would be. */
  let { at, lines }: { at: number[]; lines: { values: number[]; draft?: boolean; words: string }[] } = $props()

  let width = $state(0) // as it is on the page, so that words are not stretched
  const height = 190
  const foot = 22
  const letter = 7 // px, at most

  const most = $derived(Math.max(1, ...lines.flatMap((l) => l.values)))
  /** A step of 1, 2 or 5 times a power of ten, for at most four lines. */
  const step = $derived.by(() => {
    const rough = most / 4
    const power = 10 ** Math.floor(Math.log10(Math.max(rough, 0.1)))
    return Math.max(1, [1, 2, 5, 10].map((n) => n * power).find((s) => s >= rough)!)
  })
  const grid = $derived(Array.from({ length: Math.floor(most / step) + 1 }, (_, i) => i * step))
  const left = $derived(Math.max(34, 12 + letter * number(grid.at(-1)!).length))
  const right = $derived(12 + letter * Math.max(13, ...lines.map((l) => `${number(l.values.at(-1) ?? 0)} ${l.words}`.length)))
  const first = $derived(at[0] ?? 0)
  const span = $derived(Math.max(1, (at.at(-1) ?? 0) - first))
  const x = (t: number) => left + ((t - first) / span) * Math.max(0, width - left - right)
  const y = (n: number) => height - foot - (n / (most * 1.06)) * (height - foot - 8)
  const path = (values: number[]) => values.map((n, i) => `${x(at[i]!).toFixed(1)} ${y(n).toFixed(1)}`).join('L')
  const hours = $derived.by(() => {
    const every = [10, 60, 300, 900, 1800, 3600, 10_800, 21_600, 43_200].map((s) => s * 1000).find((s) => span / s <= 5) ?? 86_400_000
    const zone = new Date(first).getTimezoneOffset() * 60_000
    return Array.from({ length: 6 }, (_, i) => (Math.floor((first - zone) / every) + 1 + i) * every + zone).filter((t) => t <= first + span)
  })
  /** Words at the ends of lines that lie close keep apart. */
  const ends = $derived.by(() => {
    const all = lines.map((l) => y(l.values.at(-1) ?? 0) + 4)
    if (all.length === 2 && Math.abs(all[0]! - all[1]!) < 15) {
      const [upper, lower] = all[0]! <= all[1]! ? [0, 1] : [1, 0]
      const middle = Math.min((all[0]! + all[1]!) / 2, height - foot - 6)
      ;[all[upper], all[lower]] = [middle - 8, middle + 8]
    }
    return all
  })
</script>

<div bind:clientWidth={width}>
  {#if width && at.length > 1}
    <svg {width} {height} role="img" aria-label={lines.map((l) => `${number(l.values.at(-1) ?? 0)} ${l.words}, peak ${number(Math.max(...l.values))}`).join('; ')}>
      {#each grid as n (n)}
        <path class="grid" d="M{left} {y(n)}H{width - right}" />
        <text x={left - 8} y={y(n) + 4} text-anchor="end">{number(n)}</text>
      {/each}
      {#each hours as t (t)}<text x={x(t)} y={height - 4} text-anchor="middle">{span < 300_000 ? clock(t) : clock(t).slice(0, 5)}</text>{/each}
      {#if lines.length === 2}<path class="between" d="M{path(lines[0]!.values)}L{[...lines[1]!.values].map((n, i) => `${x(at[i]!).toFixed(1)} ${y(n).toFixed(1)}`).reverse().join('L')}Z" />{/if}
      {#each lines as l, i (i)}
        {#if lines.length === 1}<path class="fill" class:draft={l.draft} d="M{left} {y(0)}L{path(l.values)}L{width - right} {y(0)}Z" />{/if}
        <path class="line" class:draft={l.draft} d="M{path(l.values)}" />
        <text class="end" class:draft={l.draft} x={width - right + 8} y={ends[i]}>{number(l.values.at(-1) ?? 0)} {l.words}</text>
      {/each}
    </svg>
  {/if}
</div>

<style>
  div {
    min-width: 0;
    overflow: hidden;
  }
  svg {
    display: block;
  }
  text {
    fill: var(--ink-2);
    font-size: 11px;
    font-variant-numeric: tabular-nums;
  }
  .grid {
    stroke: var(--line);
  }
  .line {
    fill: none;
    stroke: var(--in-fill);
    stroke-width: 1.8;
    stroke-linejoin: round;
  }
  .line.draft {
    stroke: var(--draft);
  }
  .between,
  .fill.draft {
    fill: var(--draft-soft);
  }
  .fill {
    fill: var(--in-soft);
  }
  .end {
    fill: var(--in);
    font-weight: 620;
  }
  .end.draft {
    fill: var(--draft);
  }
</style>
