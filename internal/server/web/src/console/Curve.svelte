<script lang="ts">
  /** The size of an audience over time, or of something else if it is plain, from zero. The figures stand beside it. */
  let { values, plain = false, draft = false }: { values: number[]; plain?: boolean; draft?: boolean } = $props()

  const width = 200
  const height = 28
  const line = $derived.by(() => {
    const top = Math.max(1, ...values) * 1.08
    const x = (i: number) => (values.length < 2 ? width : (i * width) / (values.length - 1))
    return values.map((v, i) => `${x(i).toFixed(1)} ${(height - (v / top) * (height - 2)).toFixed(1)}`).join('L')
  })
</script>

{#if values.length > 1}
  <svg viewBox="0 0 {width} {height}" preserveAspectRatio="none" aria-hidden="true" class:plain class:draft>
    <path class="fill" d="M0 {height}L{line}L{width} {height}Z" />
    <path class="line" d="M{line}" />
  </svg>
{/if}

<style>
  svg {
    display: block;
    width: 100%;
    height: 28px;
  }
  .fill {
    fill: var(--in-soft);
  }
  .line {
    fill: none;
    stroke: var(--in-fill);
    stroke-width: 1.5;
    vector-effect: non-scaling-stroke;
  }
  .plain .fill {
    fill: var(--sunk);
  }
  .plain .line {
    stroke: var(--ink-2);
  }
  .draft .fill {
    fill: var(--draft-soft);
  }
  .draft .line {
    stroke: var(--draft);
  }
</style>
