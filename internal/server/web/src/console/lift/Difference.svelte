<script lang="ts">
  import type { Interval } from './report'

  /** A difference and its 95% interval, on an axis with zero in the middle. */
  let {
    title,
    interval,
    format,
    muted,
  }: { title: string; interval: Interval; format: (n: number) => string; muted: boolean } = $props()

  const height = 84
  const margin = 12
  const middle = 30

  let width = $state(0)
  const extent = $derived(1.15 * Math.max(Math.abs(interval.low), Math.abs(interval.high)) || 1)
  const x = (n: number) => width / 2 + (n / extent) * (width / 2 - margin)
  const tone = $derived(muted ? '' : interval.low > 0 ? 'higher' : interval.high < 0 ? 'lower' : '')
  const range = $derived(`95% interval ${format(interval.low)} to ${format(interval.high)}`)
</script>

<section class="card {tone}" aria-label={title}>
  <h2>{title}</h2>
  <p><b>{format(interval.estimate)}</b> <span class="quiet">{range}</span></p>
  <div bind:clientWidth={width}>
    {#if width}
      <svg {width} {height} role="img" aria-label="{format(interval.estimate)}, {range}">
        <path class="axis" d="M{margin} 58H{width - margin}" />
        <rect
          x={x(interval.low)}
          y={middle - 9}
          width={Math.max(2, x(interval.high) - x(interval.low))}
          height="18"
          rx="4"
        />
        <path class="zero" d="M{x(0)} 6V62" />
        <circle cx={x(interval.estimate)} cy={middle} r="5.5" />
        <text x={margin} y="76">← held out is higher</text>
        <text x={x(0)} y="76" text-anchor="middle">0</text>
        <text x={width - margin} y="76" text-anchor="end">treated is higher →</text>
      </svg>
    {/if}
  </div>
</section>

<style>
  section {
    --strong: var(--ink-2);
    --soft: var(--sunk);
    min-width: 0;
    padding: 12px 18px 8px;
  }
  .higher {
    --strong: var(--in);
    --soft: var(--in-soft);
  }
  .lower {
    --strong: var(--attention);
    --soft: var(--attention-soft);
  }
  h2 {
    font-size: 13px;
    font-weight: 620;
  }
  b {
    margin-right: 6px;
    color: var(--strong);
    font-size: 26px;
    font-weight: 620;
    line-height: 38px;
  }
  div {
    overflow: hidden;
  }
  svg {
    display: block;
  }
  text {
    fill: var(--ink-2);
    font-size: 11px;
  }
  rect {
    fill: var(--soft);
    stroke: var(--strong);
  }
  circle {
    fill: var(--strong);
  }
  .axis {
    stroke: var(--line);
  }
  .zero {
    stroke: var(--edge);
    stroke-dasharray: 3 3;
  }
</style>
