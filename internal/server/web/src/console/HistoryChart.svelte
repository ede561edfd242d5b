<script lang="ts">
  import type { Schemas } from './api'
  import { clock, number } from './words'

  /** The size as a line, above bars of the entries and exits in each period. */
  let { history }: { history: Schemas['SizesHistory'] } = $props()

  const height = 190
  const [top, floor, axis, barMax] = [8, 104, 142, 24] // y of the largest size, of size 0 and of the bars' axis
  const periodsMin = 12 // a young history does not fill the width

  let width = $state(0)
  const points = $derived(history.points)
  const most = $derived(Math.max(1, history.before, ...points.map((p) => p.size)))
  const busiest = $derived(Math.max(1, ...points.flatMap((p) => [p.entered, p.exited])))
  const left = $derived(20 + 7 * number(Math.max(most, busiest)).length)
  const each = $derived(Math.max(0, width - left) / Math.max(periodsMin, points.length))
  const labelEvery = $derived(Math.ceil(110 / Math.max(each, 0.1)))
  const x = (i: number) => left + i * each
  const y = (size: number) => floor - (size / most) * (floor - top)
  const bar = (n: number) => (n ? Math.max(1, (n / busiest) * barMax) : 0)
  const line = $derived(
    [history.before, ...points.map((p) => p.size)]
      .map((size, i) => `${x(i).toFixed(1)} ${y(size).toFixed(1)}`)
      .join('L'),
  )

  /** Days are UTC days; hours are in the reader's zone. */
  function label(at: number): string {
    const daily = history.step >= 86_400_000
    const date = new Date(at).toLocaleDateString('en-GB', {
      day: 'numeric',
      month: 'short',
      timeZone: daily ? 'UTC' : undefined,
    })
    return daily ? date : `${date} ${clock(at).slice(0, 5)}`
  }
</script>

<div bind:clientWidth={width}>
  {#if width}
    <svg
      {width}
      {height}
      role="img"
      aria-label="{number(points.at(-1)?.size ?? 0)} members now, {number(history.before)} at the start"
    >
      {#each [0, most] as size (size)}
        <path class="grid" d="M{left} {y(size)}H{width}" />
        <text x={left - 8} y={y(size) + 4} text-anchor="end">{number(size)}</text>
      {/each}
      <path class="fill" d="M{left} {floor}L{line}V{floor}Z" />
      <path class="line" d="M{line}" />
      <path class="grid" d="M{left} {axis}H{width}" />
      <text x={left - 8} y={axis - barMax + 8} text-anchor="end">+{number(busiest)}</text>
      <text x={left - 8} y={axis + barMax} text-anchor="end">−{number(busiest)}</text>
      {#each points as p, i (p.at)}
        <g>
          <title>{label(p.at)}: {number(p.size)} members, {number(p.entered)} entered, {number(p.exited)} exited</title>
          <rect class="period" x={x(i)} y={top} width={each} height={axis + barMax - top} />
          <rect
            class="entered"
            x={x(i) + each * 0.1}
            y={axis - bar(p.entered)}
            width={each * 0.8}
            height={bar(p.entered)}
          />
          <rect class="exited" x={x(i) + each * 0.1} y={axis + 1} width={each * 0.8} height={bar(p.exited)} />
        </g>
        {#if i % labelEvery === 0 && x(i) < width - 70}<text x={x(i)} y={height - 4}>{label(p.at)}</text>{/if}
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
  .fill {
    fill: var(--in-soft);
  }
  .line {
    fill: none;
    stroke: var(--in-fill);
    stroke-width: 1.8;
    stroke-linejoin: round;
  }
  .period {
    fill: var(--edge);
    fill-opacity: 0;
  }
  g:hover .period {
    fill-opacity: 0.2;
  }
  .entered {
    fill: var(--in-fill);
  }
  .exited {
    fill: var(--edge);
  }
</style>
