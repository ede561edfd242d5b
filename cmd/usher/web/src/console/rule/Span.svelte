<script lang="ts">
  /** A time, as a number and a unit. */
  let { label, value, put, done }: { label: string; value: unknown; put: (to: string) => void; done: () => void } = $props()

  const units: [string, string][] = [['s', 'seconds'], ['m', 'minutes'], ['h', 'hours'], ['d', 'days']]
  const parts = $derived(/^(\d+)([smhd])$/.exec(typeof value === 'number' ? `${value}s` : String(value ?? '')))
  const n = $derived(parts?.[1] ?? '')
  const unit = $derived(parts?.[2] ?? 'm')
</script>

<form
  onsubmit={(e) => {
    e.preventDefault()
    done()
  }}
>
  <span>{label}</span>
  <input type="number" min="1" max="36500" aria-label="Amount" value={n} oninput={(e) => Number(e.currentTarget.value) > 0 && put(`${Math.round(Number(e.currentTarget.value))}${unit}`)} />
  <select aria-label="Unit" value={unit} onchange={(e) => put((n || '1') + e.currentTarget.value)}>
    {#each units as [word, text] (word)}<option value={word}>{text}</option>{/each}
  </select>
  <button class="button">Done</button>
</form>

<style>
  input {
    width: 80px;
  }
</style>
