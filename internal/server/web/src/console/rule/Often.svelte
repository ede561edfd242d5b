<script lang="ts">
  /** How often something was done. */
  let { value, put, done }: { value: unknown; put: (to: unknown) => void; done: () => void } = $props()

  const given = $derived(typeof value === 'number' ? (value === 0 ? { eq: 0 } : { gte: value }) : ((value ?? { gte: 1 }) as Record<string, number>))
  const op = $derived(Object.keys(given)[0] ?? 'gte')
  const n = $derived(Number(Object.values(given)[0] ?? 1))
  const most = 10_000
  const editable = $derived(Object.keys(given).length <= 1 && !Array.isArray(given[op])) // the form holds one number

  const say = (op: string, n: number) => put(op === 'gte' ? { gte: Math.max(1, n) } : { [op]: n })
  const step = (by: number) => say(op, Math.min(most, Math.max(op === 'gte' ? 1 : 0, n + by)))
</script>

<form
  onsubmit={(e) => {
    e.preventDefault()
    done()
  }}
>
  {#if editable}
    <select aria-label="Count comparison" value={op} onchange={(e) => say(e.currentTarget.value, n)}>
      <option value="gte">at least</option>
      <option value="eq">exactly</option>
      <option value="lte">at most</option>
      <option value="gt">more than</option>
      <option value="lt">fewer than</option>
      <option value="neq">not exactly</option>
    </select>
    <button type="button" class="button" aria-label="Decrease" onclick={() => step(-1)}>−</button>
    <input type="number" min="0" max={most} aria-label="Count" value={n} oninput={(e) => e.currentTarget.value && say(op, Math.min(most, Math.max(0, Math.round(Number(e.currentTarget.value)))))} />
    <button type="button" class="button" aria-label="Increase" onclick={() => step(1)}>+</button>
    <span>times</span>
  {:else}
    <span>Edit this count in the YAML.</span>
  {/if}
  <button class="button">Done</button>
</form>

<style>
  input {
    width: 72px;
    text-align: center;
  }
</style>
