<script lang="ts">
  import { type Part, partsOf, type Visit } from './person'
  import { due } from './timing/due'
  import { count, span, when } from './words'

  /**
   * Everything recorded, a block for each session, and a frame around what is drawn below, to
   * drag and to widen. The quiet between two visits is folded.
   */
  interface Props {
    visits: Visit[] // the latest first
    events: number[] // instants
    here: boolean // the last visit goes on
    from: number
    to: number
    now: number
    end: number // of what is foretold
    more: boolean // there are earlier visits
    choose: (visit: Visit) => void
    back: () => void
    move: (from: number, to: number) => void // the frame
    settle: () => void // it stays there
  }
  let { visits, events, here, from, to, now, end, more, choose, back, move, settle }: Props = $props()

  const least = 1000 // ms in the frame
  const letters = 6.4 // px each, about
  const click = 4 // px that a hand moves while it clicks

  let width = $state(1000)
  let drag = $state.raw<{ part: string; x: number; from: number; to: number; parts: Part[]; moved: boolean }>()

  const most = $derived(width < 700 ? 2 : 6)
  /** Those around the frame. */
  const first = $derived(Math.max(0, Math.min(visits.findIndex((v) => v.from <= to) - 1, visits.length - most)))
  const parts = $derived(drag?.parts ?? partsOf(visits.slice(first, first + most), first ? undefined : { now, end, here }, width))
  const start = $derived(parts[0]!)
  const last = $derived(parts.at(-1)!)

  const x = (at: number) => {
    const p = parts.find((p) => at < p.to) ?? last
    return p.x + p.width * Math.min(1, Math.max(0, (at - p.from) / (p.to - p.from)))
  }
  const time = (x: number) => {
    const p = parts.find((p) => x < p.x + p.width) ?? last
    return p.from + (p.to - p.from) * Math.min(1, Math.max(0, (x - p.x) / p.width))
  }
  const marks = $derived([...new Set(events.filter((at) => at >= start.from && at <= last.to).map((at) => Math.round(x(at))))])

  /** Moves the frame, or an edge of it, to where it would begin or end. */
  function put(part: string, begin: number, end: number) {
    if (part === 'from') return move(Math.max(start.from, Math.min(begin, end - least)), end)
    if (part === 'to') return move(begin, Math.min(last.to, Math.max(end, begin + least)))
    const long = end - begin
    const quiet = parts.find((p) => p.quiet && p.from <= begin && end <= p.to)
    if (quiet) {
      // There is nothing to see in it: a hand is nearer to one side, a key goes on.
      const back = drag ? begin - quiet.from < quiet.to - end : begin < from
      begin = back ? quiet.from - 0.9 * long : quiet.to - 0.1 * long
    }
    begin = Math.max(start.from - 0.1 * long, Math.min(begin, last.to - long))
    move(begin, begin + long)
  }

  function press(event: PointerEvent, part: string) {
    if (event.button) return
    ;(event.currentTarget as HTMLElement).setPointerCapture(event.pointerId)
    drag = { part, x: event.clientX, from, to, parts, moved: false }
  }

  function pull(event: PointerEvent) {
    const by = drag ? event.clientX - drag.x : 0
    if (!drag || (!drag.moved && Math.abs(by) < click)) return
    drag.moved = true
    const to = time(x(drag.to) + by)
    const from = drag.part === 'all' && by > 0 ? to - (drag.to - drag.from) : time(x(drag.from) + by)
    if (drag.part === 'all') put('all', from, from + drag.to - drag.from)
    else put(drag.part, drag.part === 'from' ? from : drag.from, drag.part === 'to' ? to : drag.to)
  }

  function release(event: PointerEvent) {
    if (!drag) return
    const { moved } = drag
    drag = undefined
    if (moved) return settle()
    const at = time(event.clientX - (event.currentTarget as HTMLElement).parentElement!.getBoundingClientRect().left)
    const visit = parts.find((p) => p.visit && p.from <= at && at <= p.to)?.visit
    if (visit) choose(visit)
  }

  function key(event: KeyboardEvent, part: string) {
    const long = to - from
    const by = { ArrowLeft: -long / 10, ArrowDown: -long / 10, ArrowRight: long / 10, ArrowUp: long / 10, PageDown: -long, PageUp: long, Home: -Infinity, End: Infinity }[event.key]
    if (by === undefined || event.ctrlKey || event.metaKey || event.altKey) return
    event.preventDefault()
    const far = Math.max(start.from - to, Math.min(by, last.to - from))
    put(part, part === 'to' ? from : from + far, part === 'from' ? to : to + far)
    settle()
  }
</script>

<nav aria-label="Sessions">
  {#if more || first + most < visits.length}<button class="button" onclick={() => (visits[first + most] ? choose(visits[first + most]!) : back())}>Earlier</button>{/if}
  <div class="all" bind:clientWidth={width}>
    {#each parts as p (p.from)}
      {#if p.visit}
        {@const words = `${when(p.visit.from, now)}, ${count(p.visit.events, 'event')} in ${span(p.visit.to - p.visit.from)}`}
        <button class="visit" style:left="{p.x}px" style:width="{p.width}px" aria-label={words} title={words} onclick={() => choose(p.visit!)}></button>
        <span class="under" style:left="{p.x}px" style:max-width="{p.width}px" aria-hidden="true">{p.width > letters * words.length ? words : p.width > letters * 9 ? when(p.visit.from, now) : ''}</span>
      {:else if p.quiet}
        <span class="quiet" style:left="{p.x}px" style:width="{p.width}px">idle for {span(p.to - p.from)}</span>
      {:else}
        <span class="ahead" style:left="{p.x}px" style:width="{p.width}px"></span>
        <span class="under" style:left="{p.x}px" style:max-width="{p.width}px">{here ? `ends ${due(p.to, now)}` : 'now'}</span>
      {/if}
    {/each}
    {#each marks as at (at)}<i style:left="{at}px"></i>{/each}
    {#each [['all', 'Visible range', from], ['from', 'Range start', from], ['to', 'Range end', to]] as const as [part, name, at] (part)}
      <div
        class="frame {part}"
        style:left="{x(part === 'to' ? to : from)}px"
        style:width={part === 'all' ? `${Math.max(6, x(to) - x(from))}px` : undefined}
        role="slider"
        tabindex="0"
        aria-label={name}
        aria-valuemin={start.from}
        aria-valuemax={last.to}
        aria-valuenow={Math.max(start.from, Math.min(at, last.to))}
        aria-valuetext={part === 'all' ? `${when(from, now)} to ${when(to, now)}` : when(at, now)}
        onpointerdown={(e) => press(e, part)}
        onpointermove={pull}
        onpointerup={release}
        onpointercancel={() => ((drag = undefined), settle())}
        onkeydown={(e) => key(e, part)}
      ></div>
    {/each}
  </div>
</nav>

<style>
  nav {
    display: flex;
    gap: 14px;
    margin-bottom: 10px;
    padding-top: 3px;
    font-size: 12px;
    line-height: 16px;
    white-space: nowrap;
  }
  .button {
    height: 26px;
    font-size: 12px;
  }
  .all {
    position: relative;
    flex: 1;
    height: 46px;
  }
  .all > * {
    position: absolute;
    top: 0;
  }
  .visit,
  .ahead {
    height: 26px;
    border: 0;
    padding: 0;
    background: light-dark(#e3e9e9, #222c30);
  }
  .visit {
    border-radius: 3px;
  }
  .ahead {
    background: repeating-linear-gradient(135deg, var(--line) 0 4px, transparent 4px 7px);
  }
  .all .under {
    top: 29px;
    padding-right: 8px;
    overflow: hidden;
    color: var(--ink-2);
    text-overflow: ellipsis;
    font-variant-numeric: tabular-nums;
  }
  .quiet {
    overflow: hidden;
    padding: 5px 4px;
    text-align: center;
    text-overflow: ellipsis;
  }
  i {
    width: 2px;
    height: 12px;
    margin: 7px 0 0 -1px;
    background: var(--ink-2);
    pointer-events: none;
  }
  .all .frame {
    top: -3px;
    height: 32px;
    touch-action: pan-y;
  }
  .frame.all {
    border: 2px solid var(--ink);
    border-radius: 6px;
    cursor: grab;
  }
  .frame.all:active {
    cursor: grabbing;
  }
  .frame.from,
  .frame.to {
    width: 24px;
    cursor: ew-resize;
  }
  .frame.from {
    margin-left: -18px;
  }
  .frame.to {
    margin-left: -8px;
  }
  .frame.from::before,
  .frame.to::before {
    content: '';
    display: block;
    width: 4px;
    height: 14px;
    margin: 9px 0 0 17px;
    border-radius: 2px;
    background: var(--ink);
  }
  .frame.to::before {
    margin-left: 5px;
  }
</style>
