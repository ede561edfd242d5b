<script lang="ts">
  import type { Curve } from './live.svelte'

  /** Who entered, above the line, and who left, below it: lighter by time alone. */
  let { curve, draft = false }: { curve: Curve; draft?: boolean } = $props()

  const bars = 20
  const half = 14
  const sums = $derived.by(() => {
    const n = curve.entered.length
    const each = Math.max(1, Math.ceil((n - 1) / bars))
    const out: [number, number, number][] = []
    for (let end = n; end > 1 && out.length < bars; end -= each) {
      const part = (all: number[]) => all.slice(Math.max(1, end - each), end).reduce((a, b) => a + b, 0)
      out.unshift([part(curve.entered), part(curve.exited), part(curve.timed)])
    }
    return out
  })
  const top = $derived(Math.max(1, ...sums.flat()))
  const tall = (v: number) => (v === 0 ? 0 : Math.max(1, (v / top) * (half - 1)))
</script>

<svg viewBox="0 0 120 {2 * half}" aria-hidden="true" class:draft>
  {#each sums as [entered, exited, timed], i (i)}
    {@const x = 120 - (sums.length - i) * 6}
    <rect {x} y={half - 0.5 - tall(entered)} width="4.5" height={tall(entered)} />
    <rect class="out" {x} y={half + 0.5} width="4.5" height={tall(exited)} />
    {#if timed}<rect class="timed" {x} y={half + 0.5 + tall(exited) - tall(timed)} width="4.5" height={tall(timed)} />{/if}
  {/each}
</svg>

<style>
  svg {
    display: block;
    width: 120px;
    height: 28px;
  }
  rect {
    fill: var(--in-fill);
  }
  .draft rect {
    fill: var(--draft);
  }
  svg rect.out {
    fill: var(--edge);
  }
  svg rect.timed {
    fill: var(--line);
  }
</style>
