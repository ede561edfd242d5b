<script lang="ts">
  import { live } from './live.svelte'
  import type { Ahead, Lane } from './person'
  import { due } from './timing/due'
  import { clock, span, when } from './words'

  /** One audience over time: solid has happened, hatched will, if nothing else does. */
  interface Props {
    lane: Lane
    x: (at: number) => number // in percent of the width
    from: number
    to: number
    at: number // the instant that is looked at
    ahead?: Ahead[] // what is to come for this audience; undefined for the past
    chosen: boolean
    choose: (audience: string) => void
  }
  let { lane, x, from, to, at, ahead, chosen, choose }: Props = $props()

  const current = $derived(lane.stays.find((s) => s.from <= at && at < (s.to ?? Infinity)))
  const past = $derived(lane.stays.filter((s) => s.to !== undefined && s.to <= at).at(-1))
  const next = $derived(ahead?.[0])
  const said = $derived(current ? `member for ${span(at - current.from)}` : past ? `exited ${when(past.to!, at)}` : next ? 'pending' : 'not a member')

  /** The stays to come, each with its end if time alone brings one. */
  const coming = $derived.by(() => {
    if (!ahead) return []
    const out: { from: number; to?: number; enters: boolean }[] = current && current.to === undefined ? [{ from: at, enters: false }] : []
    for (const a of ahead) {
      if (a.type === 'entered') out.push({ from: a.at, enters: true })
      else if (out.length) out.at(-1)!.to = a.at
    }
    return out.filter((s) => s.from < to)
  })
</script>

<div class="lane" class:shadow={lane.shadow} class:chosen>
  <button class="name" aria-pressed={chosen} onclick={() => choose(lane.audience)}>
    <b class="one-line" title={live.nameOf(lane.audience)}>{live.nameOf(lane.audience)}</b>
    <span class:in={current}>{lane.shadow ? (live.row(lane.audience) ? 'shadow, ' : 'draft, ') : ''}{said}{#if next}<span class="next">, {next.type === 'entered' ? 'enters' : 'exits'} {due(next.at, at)}</span>{/if}</span>
  </button>
  <div class="track" aria-hidden="true">
    {#each lane.stays.filter((s) => (s.to ?? to) > from && s.from < to) as s (s.from)}
      {@const left = x(s.from)}
      {@const right = x(s.to ?? Math.min(to, Math.max(at, live.now)))}
      <span class="bar" style:left="{left}%" style:width="{Math.max(0.3, right - left)}%" title="{when(s.from, at)} {s.why}"><i><b>{clock(s.from)}</b> {s.why}</i></span>
      {#if s.to !== undefined && s === lane.stays.at(-1) && s.to < to && !coming.length}
        <span class="after" style:left="{right}%">{s.byTime ? '◷ ' : ''}exited {clock(s.to)}</span>
      {/if}
    {/each}
    {#each coming as s (s.from)}
      {@const right = x(s.to ?? to)}
      <span class="still" class:enters={s.enters} style:left="{x(s.from)}%" style:width="{Math.max(0, right - x(s.from))}%">
        {#if s.enters}<em>enters {due(s.from, at)}</em>{:else if s.to !== undefined && s.to >= to}<em class="far">until {due(s.to, at)} ›</em>{/if}
      </span>
      {#if s.to !== undefined && s.to < to}<span class="after end" style:left="{right}%">◷ exits {due(s.to, at)}</span>{/if}
    {/each}
  </div>
</div>

<style>
  .lane {
    display: grid;
    grid-template-columns: var(--names) minmax(0, 1fr);
    border-top: 1px solid var(--line);
  }
  .track {
    position: relative;
    min-height: 42px;
  }
  .name {
    border: 0;
    border-left: 3px solid transparent;
    padding: 3px 10px 3px 15px;
    background: none;
    text-align: left;
    line-height: 17px;
    min-width: 0;
  }
  .name:focus-visible {
    outline-offset: -3px;
  }
  .chosen .name {
    border-left-color: var(--ink);
  }
  .name b {
    display: block;
    font-weight: 620;
  }
  .name span {
    color: var(--ink-2);
    font-size: 12px;
    font-variant-numeric: tabular-nums;
  }
  .name .next {
    position: absolute; /* the track shows it, but not to who hears the page */
    width: 1px;
    height: 1px;
    overflow: hidden;
    clip-path: inset(50%);
  }
  .name .in {
    color: var(--in);
  }
  .shadow .name .in {
    color: var(--draft);
  }
  .bar,
  .still {
    position: absolute;
    z-index: 1;
    top: 10px;
    height: 22px;
    font-size: 12px;
    line-height: 22px;
    white-space: nowrap;
    overflow: hidden;
    font-variant-numeric: tabular-nums;
  }
  .bar {
    container-type: inline-size;
    border-radius: 3px 0 0 3px;
    background: light-dark(#0b7f72, #2ba899);
    color: light-dark(#fff, #08110f);
  }
  .bar i {
    display: block;
    padding: 0 8px;
    font-style: normal;
    overflow: hidden;
    text-overflow: ellipsis;
  }
  @container (max-width: 80px) {
    .bar i {
      display: none;
    }
  }
  .bar b {
    font-weight: 620;
  }
  .still {
    text-align: right;
    background: repeating-linear-gradient(135deg, var(--in-soft) 0 4px, color-mix(in srgb, var(--in-fill) 55%, transparent) 4px 5.5px);
  }
  .enters {
    border-left: 2px solid var(--in-fill);
    text-align: left;
  }
  em {
    display: inline-block;
    margin: 0 4px;
    padding: 0 6px;
    background: var(--card);
    font-style: normal;
    font-weight: 620;
    line-height: 18px;
  }
  .far {
    color: var(--ink-2);
    font-weight: 400;
  }
  .shadow .bar {
    background: light-dark(#2b55cf, #93aeff);
  }
  .shadow .still {
    border-color: var(--draft);
    background: repeating-linear-gradient(135deg, var(--draft-soft) 0 4px, color-mix(in srgb, var(--draft) 55%, transparent) 4px 5.5px);
  }
  .after {
    position: absolute;
    z-index: 1;
    top: 11px;
    padding-left: 6px;
    color: var(--ink-2);
    font-size: 12px;
    white-space: nowrap;
  }
  .end {
    border-left: 2px solid var(--in-fill);
    color: var(--ink);
  }
  @media (max-width: 699px) {
    .lane {
      display: block;
    }
    .name {
      display: flex;
      justify-content: space-between;
      gap: 10px;
      width: 100%;
      padding: 6px 14px 0 11px;
    }
    .name > * {
      position: relative; /* the line of the instant goes behind what is written */
      z-index: 3;
      background: var(--card);
    }
    .name span {
      flex: none;
      max-width: 65%;
      text-align: right;
    }
    .name .next {
      position: static;
      clip-path: none;
    }
    .end,
    em {
      display: none; /* there is no room */
    }
    .track {
      min-height: 36px;
    }
    .bar,
    .still {
      top: 4px;
    }
    .after {
      top: 5px;
    }
  }
</style>
