<script lang="ts">
  import { live } from './live.svelte'
  import { clock, dated } from './words'

  /** Which instant is looked at, and the way to others. Undefined is now. */
  interface Props {
    at?: number
    stops: number[] // instants at which something happened, in order
    go: (at?: number) => void
    turn: (by: number) => void // to another audience
  }
  let { at, stops, go, turn }: Props = $props()

  const jump = 10_000

  const two = (n: number) => String(n).padStart(2, '0')
  const local = (ms: number) => {
    const d = new Date(ms)
    return `${d.getFullYear()}-${two(d.getMonth() + 1)}-${two(d.getDate())}T${clock(ms)}`
  }

  function step(forward: boolean) {
    const from = at ?? live.now
    const to = forward ? stops.find((s) => s > from) : stops.filter((s) => s < from).at(-1)
    if (to !== undefined) go(to)
    else if (forward) go()
  }

  function key(event: KeyboardEvent) {
    if (event.defaultPrevented || (event.target as HTMLElement).closest('input, textarea, select') || event.ctrlKey || event.metaKey || event.altKey) return
    const forward = event.key === 'ArrowRight'
    if (forward || event.key === 'ArrowLeft') {
      if (!event.shiftKey) step(forward)
      else if (!forward) go((at ?? live.now) - jump)
      else if (at !== undefined) go(at + jump < live.now ? at + jump : undefined)
    } else if (event.key === 'ArrowUp' || event.key === 'ArrowDown') turn(event.key === 'ArrowUp' ? -1 : 1)
    else if (event.key === '.') go()
    else return
    event.preventDefault()
  }
</script>

<svelte:window onkeydown={key} />
<div role="group" aria-label="Point in time">
  <button class="button" aria-label="Previous event or transition" title="Previous (←)" disabled={!stops.some((s) => s < (at ?? live.now))} onclick={() => step(false)}>‹</button>
  <div class="instant">
    <span aria-hidden="true">{dated(at ?? live.now)}</span>
    <input
      type="datetime-local"
      step="1"
      aria-label="Date and time"
      value={local(at ?? live.now)}
      onchange={(e) => {
        const chosen = new Date(e.currentTarget.value).getTime()
        if (chosen) go(chosen < live.now ? chosen + 999 : undefined)
      }}
    />
  </div>
  <button class="button" aria-label="Next event or transition" title="Next (→)" disabled={at === undefined} onclick={() => step(true)}>›</button>
  <button class="button now" aria-pressed={at === undefined} title="Now (.)" onclick={() => go()}>Now</button>
</div>

<style>
  [role='group'] {
    display: flex;
    gap: 6px;
  }
  .instant {
    position: relative;
    display: grid;
    align-items: center;
    min-width: 0;
    height: 32px;
    border: 1px solid var(--edge);
    border-radius: 6px;
    background: var(--card);
    font-variant-numeric: tabular-nums;
  }
  span,
  input {
    min-width: 0;
    border: 0;
    padding: 0 10px;
    background: none;
    outline: 0;
  }
  /* A browser writes an instant in its own way, which is needed to change it only. */
  input:not(:focus) {
    position: absolute;
    inset: 0;
    width: 100%;
    opacity: 0;
  }
  .instant:focus-within {
    outline: 2px solid var(--ink);
    outline-offset: 2px;
  }
  .instant:focus-within span {
    display: none;
  }
  button:disabled {
    color: var(--ink-3);
    cursor: default;
  }
  .now[aria-pressed='true'] {
    border-color: var(--ink);
    background: var(--ink);
    color: var(--card);
  }
</style>
