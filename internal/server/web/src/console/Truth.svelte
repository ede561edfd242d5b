<script lang="ts">
  import type { Explained } from './person'
  import { plainly, span } from './words'

  /** One condition over time: filled where it is true, and each event for as long as it counts. */
  let { of: c, x, from, to, at }: { of: Explained; x: (at: number) => number; from: number; to: number; at: number } = $props()

  const most = 6 // events
  const spans = $derived((c.spans ?? []).filter(([a, b]) => b > from && a < to))
  /** An event counts for as long as the first does, where each counts for the same time. */
  const each = $derived(c.fades && c.events?.length && c.eventsFound === c.events.length ? c.fades - c.events[0]!.occurred : undefined)
  const events = $derived(each ? c.events!.slice(-most).filter((e) => e.occurred > from - each) : [])
  /** A wait for something that must not happen: since the event that began it, until it is over. */
  const wait = $derived.by(() => {
    const i = (c.steps ?? []).findIndex((s) => s.waits && s.until)
    const since = c.steps?.slice(0, Math.max(0, i)).flatMap((s) => s.event?.occurred ?? []).at(-1)
    return since !== undefined && since <= at && at < c.steps![i]!.until! ? { since, until: c.steps![i]!.until! } : undefined
  })
</script>

<div class="condition">
  <span class="words" title={c.condition}>{plainly(c.condition)}</span>
  <div class="track" aria-hidden="true">
    <i class="base"></i>
    {#each spans as [a, b] (a)}
      {#if a < at}<i class="true" style:left="{x(a)}%" style:width="{x(Math.min(b, at)) - x(a)}%"></i>{/if}
      {#if b > at}<i class="will" style:left="{x(Math.max(a, at))}%" style:width="{x(b) - x(Math.max(a, at))}%"></i>{/if}
    {/each}
    {#if wait}
      <i class="wait" style:left="{x(wait.since)}%" style:width="{x(wait.until) - x(wait.since)}%"></i>
      <i class="gone" style:left="{x(wait.since)}%" style:width="{x(at) - x(wait.since)}%"></i>
      <span class="said" style:left="{Math.min(x(wait.since), 80)}%">waiting: {span(at - wait.since)} of {span(wait.until - wait.since)}</span>
    {/if}
    {#each events as e (e.partition + '.' + e.sequence)}
      {@const end = e.occurred + each!}
      <span class="counts">
        <i class="so" class:begins={e.occurred >= from} style:left="{x(e.occurred)}%" style:width="{x(Math.min(end, at)) - x(e.occurred)}%"></i>
        {#if end > at}<i class="on" class:ends={end < to} style:left="{x(at)}%" style:width="{x(end) - x(at)}%"></i>{/if}
      </span>
    {/each}
  </div>
</div>

<style>
  .condition {
    display: grid;
    grid-template-columns: var(--names) minmax(0, 1fr);
  }
  .words {
    border-left: 3px solid var(--ink);
    padding: 0 10px 6px 26px;
    color: var(--ink-2);
    font-size: 12px;
    line-height: 16px;
    overflow-wrap: anywhere;
  }
  .track {
    position: relative;
    padding: 16px 0 6px;
  }
  i {
    position: absolute;
  }
  .base {
    top: 7px;
    width: 100%;
    height: 1px;
    background: var(--line);
  }
  .true,
  .will {
    z-index: 1;
    top: 4px;
    height: 7px;
    border-radius: 2px;
    background: var(--in-fill);
  }
  .will {
    background: repeating-linear-gradient(135deg, var(--in-soft) 0 3px, var(--in-fill) 3px 4.5px);
  }
  .wait,
  .gone {
    z-index: 1;
    top: 4px;
    height: 7px;
    background: var(--ink-2);
  }
  .wait {
    border: 1px solid var(--ink-2);
    background: var(--card);
  }
  .said {
    display: block;
    position: relative;
    width: max-content;
    color: var(--ink-2);
    font-size: 11px;
    line-height: 14px;
  }
  .counts {
    z-index: 1;
    display: block;
    position: relative;
    height: 9px;
  }
  .so,
  .on {
    top: 3px;
    height: 3px;
    background: var(--ink);
  }
  .begins::before {
    content: '';
    position: absolute;
    top: -2px;
    left: -3px;
    width: 7px;
    height: 7px;
    border-radius: 50%;
    background: var(--ink);
  }
  .on {
    background: repeating-linear-gradient(90deg, var(--ink-3) 0 3px, transparent 3px 6px);
  }
  .ends {
    border-right: 2px solid var(--ink);
  }
  @media (max-width: 699px) {
    .condition {
      display: block;
    }
    .words {
      display: block;
      position: relative; /* the line of the instant goes behind it */
      z-index: 3;
      margin: 0;
      padding: 2px 14px 0 11px;
      background: var(--card);
    }
  }
</style>
