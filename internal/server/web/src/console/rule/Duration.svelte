<script lang="ts">
  /** The fields of a duration: an amount and a unit. */
  let { value, put }: { value: unknown; put: (to: string) => void } = $props()

  const milliseconds: Record<string, number> = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 }
  const names: Record<string, string> = { ms: 'milliseconds', s: 'seconds', m: 'minutes', h: 'hours', d: 'days' }

  /** A duration with several units is shown in the smallest: 1h30m is 90 minutes. */
  const [amount, unit] = $derived.by((): [number | undefined, string] => {
    if (typeof value === 'number') return Number.isInteger(value) ? [value, 's'] : [Math.round(1000 * value), 'ms']
    const parts = [...String(value ?? '').matchAll(/(\d+)(ms|[dhms])/g)]
    const smallest = parts.at(-1)?.[2]
    if (!smallest) return [undefined, 'm']
    return [parts.reduce((sum, [, n, u]) => sum + Number(n) * milliseconds[u!]!, 0) / milliseconds[smallest]!, smallest]
  })
</script>

<input
  type="number"
  min="1"
  required
  aria-label="Amount"
  value={amount}
  oninput={(e) => e.currentTarget.validity.valid && put(`${e.currentTarget.valueAsNumber}${unit}`)}
/>
<select aria-label="Unit" value={unit} onchange={(e) => put(`${amount || 1}${e.currentTarget.value}`)}>
  {#each Object.entries(names).filter(([word]) => word !== 'ms' || unit === 'ms') as [word, text] (word)}
    <option value={word}>{text}</option>
  {/each}
</select>

<style>
  input {
    width: 80px;
  }
</style>
