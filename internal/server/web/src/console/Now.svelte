<script lang="ts">
  import { onMount } from 'svelte'
  import { keepAsking, question } from './ask'
  import Curve from './Curve.svelte'
  import Empty from './Empty.svelte'
  import Feed from './Feed.svelte'
  import List from './List.svelte'
  import { live } from './live.svelte'
  import Loading from './Loading.svelte'
  import { audience, editor } from './route.svelte'
  import { clock, count, number, rate, roughly, span } from './words'

  const rows = $derived(live.rows ?? [])
  const f = $derived(live.figures)
  /** Events a second, over the last day. */
  const rates = $derived((live.day.events ?? []).map((n, i) => (1000 * n) / Math.max(1, live.day.at[i]! - (live.day.at[i - 1] ?? 0))).slice(1))

  const entries = $derived(rows.reduce((n, r) => n + (r.is.status === 'active' ? r.entered : 0), 0))

  const examined = 5 * 60_000 // ms between two examinations
  let errors = $state(0) // that doctor finds, alarms among them
  let unfinalized = $state(false)
  onMount(() =>
    keepAsking(examined, async (signal) => {
      const { findings } = await question('doctor', {}, signal)
      errors = findings.filter((found) => found.severity === 'error').length
      unfinalized = findings.some((found) => found.check === 'members' && found.about === 'finalize')
    }),
  )

  // A sync adds members and counts as seen, but its traits are no events.
  const retention = 72 * 3600 // seconds, by default
  let onlyTraits = $state(false)
  const idle = $derived(f?.people === 0)
  const seen = $derived(f?.seen !== 0)
  $effect(() => {
    void seen
    if (!idle) return void (onlyTraits = false)
    return keepAsking(examined, async (signal) => {
      const { events } = await question('catalog', { over: retention }, signal)
      onlyTraits = events.length > 0 && events.every((e) => e.type === 'traits')
    })
  })

  const look = $derived.by(() => {
    if (!f) return []
    const found: [string, string, string][] = []
    if (f.silent) found.push([`${count(f.silent, 'node')} ${f.silent === 1 ? 'is' : 'are'} not responding`, 'Cluster', '#/installation'])
    if (f.unserved) found.push([`${count(f.unserved, 'partition')} ${f.unserved === 1 ? 'is' : 'are'} unavailable`, 'Cluster', '#/installation'])
    if (live.behind) found.push([`Backlog of ${count(f.waiting, 'event')}`, 'Cluster', '#/installation'])
    if (errors) found.push([count(errors, 'failed health check'), 'Cluster', '#/installation'])
    else if (f.alarms) found.push([count(f.alarms, 'alarm'), 'Cluster', '#/installation'])
    if (unfinalized) found.push(['The upgrade is not finalized', 'Cluster', '#/installation'])
    if (f.rejected) found.push([count(f.rejected, 'rejected event'), 'Events', '#/events'])
    const quiet = rows.filter((r) => r.key in live.quiet && r.is.status !== 'paused').sort((a, b) => live.quiet[b.key]! - live.quiet[a.key]!)
    for (const r of quiet) found.push([`No entries for ${span(f.at - live.quiet[r.key]!)}`, r.name, audience(r.key)])
    const shadows = rows.filter((r) => r.is.status === 'shadow')
    if (shadows.length) found.push([`${count(shadows.length, 'audience')} in shadow mode`, 'Compare', editor(shadows[0]!.key)])
    return found.slice(0, 3)
  })
</script>

<h1 class="unseen">Overview</h1>
{#if f}
  <dl class="figures">
    <div><dt>Active users<span class="long">, {f.peopleSince ? `since ${clock(f.peopleSince).slice(0, 5)}` : 'last 5 min'}</span></dt><dd class="figure">{number(f.people)}</dd></div>
    <div class="events" class:curved={rates.length > 1}>
      <dt>Events per second{#if rates.length > 1}<span>, since {clock(live.day.at[0]!).slice(0, 5)}</span>{/if}</dt>
      <dd class="figure">{rate(f.events)}</dd>
      {#if rates.length > 1}<dd class="day"><Curve values={rates} plain /></dd>{/if}
    </div>
    <div><dt>Entries<span class="long">, last {roughly(f.recent)}</span></dt><dd class="figure">{number(entries)}</dd></div>
    {#if look.length}
      <div class="look">
        <dt>Needs attention</dt>
        {#each look as [what, where, href] (what + href)}<dd>{what}<a {href} title={where}><span class="one-line">{where}</span> ›</a></dd>{/each}
      </div>
    {/if}
  </dl>
{/if}
<div class="now">
  <section class="card" aria-label="Audiences">
    {#if live.rows && live.all === 0}
      <Empty title="No audiences yet." command="usher apply big-cart.yaml">
        Get started to connect your site and pick a recipe, or apply a YAML file from a terminal.
        {#snippet other()}<a class="button" href="#/edit">New audience</a><a class="button" href="#/upload">Upload a list</a><a class="button main" href="#/start">Get started</a>{/snippet}
      </Empty>
    {:else if live.rows}
      {#if onlyTraits || (!seen && rows.every((r) => !r.members))}
        <Empty title="No events received yet." command={`usher publish u_42 '{"event": "Product Added", "userId": "u_42", "properties": {"price": 120}}'`}>
          Publish a test event from a terminal, or connect an event source.
          {#snippet other()}<a class="button main" href="#/start">Connect your site</a>{/snippet}
        </Empty>
      {/if}
      <List />
    {:else}
      <Loading />
    {/if}
  </section>
  <Feed />
</div>

<style>
  .figures {
    display: flex;
    flex-wrap: wrap;
    margin-bottom: 14px;
  }
  .figures > div {
    border-left: 1px solid var(--edge);
    padding: 2px 44px 2px 20px;
  }
  .figures > div:first-child {
    border: 0;
    padding-left: 0;
  }
  dt {
    color: var(--ink-2);
    font-size: 12px;
    line-height: 16px;
  }
  dd.figure {
    font-size: 28px;
    font-weight: 560;
    line-height: 36px;
    letter-spacing: -0.02em;
  }
  .events.curved {
    display: grid;
    grid-template: auto 1fr / auto minmax(120px, 220px);
    column-gap: 14px;
  }
  .events dt {
    grid-column: 1 / -1;
  }
  .day {
    align-self: center;
  }
  .look dt {
    color: var(--attention);
    font-weight: 620;
  }
  .look dd {
    display: flex;
    gap: 24px;
    justify-content: space-between;
  }
  .look a {
    display: flex;
    gap: 4px;
    min-width: 0;
    color: var(--ink-2);
  }
  .now {
    display: grid;
    grid-template-columns: minmax(0, 1fr) 358px;
    gap: 14px;
    align-items: start;
  }
  @media (max-width: 1199px) {
    .now {
      grid-template-columns: minmax(0, 1fr) 300px;
    }
  }
  @media (max-width: 899px) {
    .now {
      grid-template-columns: minmax(0, 1fr);
    }
  }
  @media (max-width: 699px) {
    .figures {
      display: grid;
      grid-template-columns: 1fr 1fr 1fr;
      gap: 10px 0;
    }
    .figures > div {
      display: flex;
      flex-direction: column;
      justify-content: end;
      padding: 0 4px 0 12px;
    }
    .day,
    .long,
    .events span {
      display: none;
    }
    .figures > .events {
      display: flex;
    }
    dd.figure {
      font-size: 22px;
      line-height: 28px;
    }
    .figures > .look {
      grid-column: 1 / -1;
      border: 0;
      border-radius: 8px;
      padding: 8px 14px;
      background: var(--attention-soft);
    }
  }
</style>
