<script lang="ts">
  import Lane from './Lane.svelte'
  import { leaves, type Lane as Of, nameOf, type Recorded, type Told, type Why } from './person'
  import { clock, value } from './words'
  import Truth from './Truth.svelte'

  interface Props {
    lanes: Of[]
    events: Recorded[] // in the order in which they came in
    told: Told[] // as well
    from: number
    to: number
    at: number // the instant that is looked at
    present: boolean // it is now
    why?: Why // of the chosen audience
    chosen?: string
    counted: Set<string> // the events that count for the chosen audience
    sessions: { n: number; from: number; to: number }[] // in sight
    choose: (audience: string) => void
    open: (event: Recorded) => void
  }
  /** What somebody did above, what Usher concluded below; what is still to come is hatched. */
  let { lanes, events, told, from, to, at, present, why, chosen, counted, sessions, choose, open }: Props = $props()

  const letter = 6.4 // px, about
  let width = $state(1000)

  const x = (instant: number) => Math.min(100, Math.max(0, ((instant - from) / (to - from)) * 100))
  const conditions = $derived(why && why.audience === chosen ? leaves(why.when) : [])
  const ticks = $derived.by(() => {
    const steps = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21600, 86400].map((s) => s * 1000)
    const step = steps.find((s) => (s / (to - from)) * width > 110) ?? steps.at(-1)!
    const out: number[] = []
    for (let t = Math.ceil(from / step) * step; t < to; t += step) out.push(t)
    return out
  })
  /** Where traits were told, each time only what was new. */
  const traits = $derived.by(() => {
    const known: Record<string, string> = {}
    const out: { at: number; text: string }[] = []
    for (const t of told) {
      const fresh = t.traits.filter(([name, v]) => known[name] !== value(v))
      for (const [name, v] of fresh) known[name] = value(v)
      if (fresh.length) out.push({ at: t.at, text: fresh.map(([name, v]) => `${name}: ${value(v)}`).join(', ') })
    }
    return out
  })

  /** Events stand where they came in, as all that follows from them does. */
  const said = (e: Recorded) => `${nameOf(e)}, ${clock(e.at)}${e.at - e.occurred >= 1000 ? `, event time ${clock(e.occurred)}` : ''}`

  /** Points with a name each, as long as there is room; neighbours of one name share it. */
  function points(of: Recorded[]) {
    const out: { e: Recorded; at: number; text: string }[] = []
    let free = 0
    for (let i = 0; i < of.length; i++) {
      const e = of[i]!
      const place = x(e.at)
      const px = (place / 100) * width
      let same = 1
      while (of[i + same] && nameOf(of[i + same]!) === nameOf(e) && (x(of[i + same]!.at) / 100) * width - px < nameOf(e).length * letter + 50) same++
      const text = nameOf(e) + (same > 1 ? `, ${same} times` : '')
      const room = px >= free && px + text.length * letter < width
      if (room) free = px + text.length * letter + 14
      out.push({ e, at: place, text: room ? text : '' })
      if (room) for (; same > 1; same--) out.push({ e: of[++i]!, at: x(of[i]!.at), text: '' })
    }
    return out
  }
  const rows = $derived([
    ['Pages', points(events.filter((e) => e.type === 'page' || e.type === 'screen'))],
    ['Events', points(events.filter((e) => e.type !== 'page' && e.type !== 'screen'))],
  ] as const)
</script>

<div class="lanes">
  <div class="done">
    {#each rows as [name, of] (name)}
      <span class="name">{name}</span>
      <div class="track dots" bind:clientWidth={width}>
        {#each of as p (p.e.partition + '.' + p.e.sequence)}
          <button
            class="dot"
            class:counts={counted.has(`${p.e.partition}.${p.e.sequence}`)}
            style:left="{p.at}%"
            title={said(p.e)}
            aria-label={said(p.e)}
            tabindex="-1"
            onclick={() => open(p.e)}></button>
          {#if p.text}<span class="label" style:left="max(4px, {p.at}%)" aria-hidden="true">{p.text}</span>{/if}
        {/each}
      </div>
    {/each}
    {#if traits.length}
      <span class="name">Traits</span>
      <div class="track traits">
        {#each traits as t, i (i)}<span style:left="{x(t.at)}%" style:width="{x(traits[i + 1]?.at ?? to) - x(t.at)}%" title="{clock(t.at)} {t.text}"><b>{t.text}</b></span>{/each}
      </div>
    {/if}
  </div>
  {#each lanes as lane (lane.audience + lane.shadow)}
    <Lane {lane} {x} {from} {to} {at} ahead={present ? (why?.ahead ?? []).filter((a) => a.audience === lane.audience) : undefined} chosen={chosen === lane.audience} {choose} />
    {#if chosen === lane.audience}
      {#each conditions as c, i (i)}<Truth of={c} {x} {from} {to} {at} />{/each}
    {/if}
  {/each}
  <div class="time" aria-hidden="true">
    {#each sessions as s (s.n)}
      {@const wide = x(Math.min(s.to, at)) - x(s.from)}
      {#if wide > 0}<div class="session" style:left="{x(s.from)}%" style:width="{wide}%">{#if (wide / 100) * width > 70}Session {s.n}{/if}</div>{/if}
    {/each}
    {#each ticks as t (t)}<i style:left="{x(t)}%"></i>{#if Math.abs(x(t) - x(at)) * width > 6000 && x(t) < 97}<span style:left="{x(t)}%">{clock(t)}</span>{/if}{/each}
    {#each events.filter((e) => counted.has(`${e.partition}.${e.sequence}`)) as e (e.sequence)}<i class="leads" style:left="{x(e.at)}%"></i>{/each}
    {#if at <= to}
      <i class="now" style:left="{x(at)}%"></i><b style:left="clamp(32px, {x(at)}%, 100% - 32px)">{clock(at)}</b>
      {#if present}<em style:left="{x(at)}%">without further events</em>{/if}
    {:else}<b class="later">now ›</b>{/if}
  </div>
</div>

<style>
  .lanes {
    --names: 212px;
    position: relative;
    padding-bottom: 28px;
    overflow: hidden;
    isolation: isolate; /* nothing of it lies over the navigation */
  }
  .done {
    display: grid;
    grid-template-columns: var(--names) minmax(0, 1fr);
    padding: 20px 0 6px;
  }
  .done .name {
    padding: 14px 18px 0;
    color: var(--ink-2);
  }
  .track {
    position: relative;
    min-height: 42px;
  }
  .dot {
    position: absolute;
    top: 12px;
    width: 24px;
    height: 24px;
    margin-left: -12px;
    border: 0;
    padding: 0;
    background: none;
  }
  .dot::before {
    content: '';
    display: block;
    width: 7px;
    height: 7px;
    margin: auto;
    border-radius: 50%;
    background: var(--ink-3);
  }
  .dot:hover::before,
  .dot.counts::before {
    width: 10px;
    height: 10px;
    background: var(--ink);
  }
  .label {
    position: absolute;
    z-index: 3;
    top: -2px;
    margin-left: -4px;
    font-size: 12px;
    white-space: nowrap;
    pointer-events: none;
  }
  .traits {
    min-height: 30px;
  }
  .traits span {
    position: absolute;
    top: 4px;
    display: flex;
    align-items: center;
    gap: 5px;
    font-size: 12px;
  }
  .traits span::before,
  .traits span::after {
    content: '';
    flex: 1;
    border-top: 1px solid var(--ink-3);
  }
  .traits span::before {
    flex: 0 0 7px;
  }
  .traits b {
    overflow: hidden;
    font-weight: 400;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  .time {
    position: absolute;
    inset: 0 0 0 var(--names);
    pointer-events: none;
  }
  .time i {
    position: absolute;
    inset: 0 auto 24px;
    z-index: -1;
    width: 1px;
    background: var(--line);
  }
  .time span,
  .time b {
    position: absolute;
    bottom: 4px;
    transform: translateX(-50%);
    color: var(--ink-2);
    font-size: 11px;
    font-variant-numeric: tabular-nums;
  }
  .time .leads {
    z-index: 0;
    background: repeating-linear-gradient(180deg, var(--ink-3) 0 2px, transparent 2px 5px);
    inset-block: 40px auto;
    height: 120px;
  }
  .session {
    position: absolute;
    z-index: -1;
    inset-block: 0 24px;
    padding: 2px 6px;
    background: light-dark(#eff4f3, #1a2326);
    color: var(--ink-2);
    font-size: 11px;
    font-weight: 620;
    overflow: hidden;
    white-space: nowrap;
  }
  .time em {
    position: absolute;
    top: 2px;
    padding-left: 6px;
    color: var(--ink-2);
    font-size: 11px;
    font-style: normal;
    white-space: nowrap;
  }
  .time .now {
    z-index: 2;
    background: var(--ink);
  }
  .time b {
    border-radius: 4px;
    padding: 0 6px;
    background: var(--ink);
    color: var(--card);
    font-weight: 620;
  }
  .time .later {
    right: 4px;
    transform: none;
  }
  @media (max-width: 699px) {
    .lanes {
      --names: 0px;
    }
    .done {
      display: block;
    }
    .done .name {
      display: block;
      padding: 4px 14px 2px;
    }
    .track {
      min-height: 36px;
    }
    .time i:not(.now),
    .time em {
      display: none;
    }
  }
</style>
