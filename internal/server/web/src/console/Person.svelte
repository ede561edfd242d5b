<script lang="ts">
  import { onMount } from 'svelte'
  import Answer from './Answer.svelte'
  import { keepAsking, question } from './ask'
  import { drafts } from './drafts'
  import Lanes from './Lanes.svelte'
  import Lazy from './Lazy.svelte'
  import { live } from './live.svelte'
  import Moment from './Moment.svelte'
  import { noun } from './nouns'
  import Overview from './Overview.svelte'
  import { type Explained, fullName, type Known, leaves, nameOf, particulars, type Recorded, stays, type Timeline, traitsTold, type Visit, visits, type Why } from './person'
  import { editor, person, route } from './route.svelte'
  import { due } from './timing/due'
  import { who } from './who.svelte'
  import { clock, count, number, short, span, value, when } from './words'

  /** One person: what he did, what he is in, and why. Without a key, a field to find one. */
  let { key }: { key: string } = $props()

  type Frame = [from: number, to: number]

  const every = 1000
  const patience = 300 // before it is said that something takes long
  const others = 3 // audiences that the person was never in, until more are asked for
  const shown = 12 // events, until more are asked for
  const idle = 30 * 60_000 // until it is known
  const page = 100 // events at a time
  const fully = { ahead: true, would: true } // of an answer: what comes, and what would change it

  /** The entities whose ID the key may be. */
  const scopes = $derived(new Set((live.rows ?? []).flatMap((r) => r.is.scope || []).filter((scope) => !key.startsWith(`${scope}:`))))

  let known = $state.raw<Known>()
  let why = $state.raw<Why>()
  let line = $state.raw<Timeline>()
  let earlier = $state.raw<Recorded[]>([]) // what was asked for beyond line
  let next = $state<number>() // where those begin that were not asked for
  let trouble = $state('')
  let all = $state(false)
  let most = $state(shown)
  let opened = $state<string>()
  let spans = $state.raw<{ of: string; seq: number; from: number; until: number; tree: Explained }>() // of the conditions
  let erasing = $state(false)
  let looking = false
  let reading = $state(false) // the log, for an instant that has passed
  let told = '' // the past instant that was asked for last

  const at = $derived(Number(route.query.get('at')) || undefined)
  /** By which it is told why, as of an instant that has passed; and the audience that it is of, empty if that is new. */
  const of = $derived(route.query.get('draft') ?? undefined)
  const draft = $derived(at === undefined || of === undefined ? undefined : drafts.get(of)?.text)
  const instant = $derived(at ?? Math.max(live.now, known?.at ?? 0))
  const events = $derived.by(() => {
    const first = line?.events ?? []
    const end = first.at(-1)?.sequence ?? 0
    const own = [...first, ...earlier.filter((e) => e.sequence < end)]
    const since = next ? (own.at(-1)?.at ?? Infinity) : 0
    return [...own, ...(line?.linked ?? []).filter((e) => e.at >= since)].sort((a, b) => b.at - a.at)
  })
  const lanes = $derived.by(() => {
    const of = stays(line?.changes ?? [])
    const shadows = stays(line?.shadows ?? [])
    const lane = (audience: string, s: ReturnType<typeof stays>, shadow: boolean) => ({ audience, shadow, stays: s.get(audience) ?? [] })
    const was = [...[...of.keys()].map((a) => lane(a, of, false)), ...[...shadows.keys()].map((a) => lane(a, shadows, true))]
    const rank = (l: (typeof was)[0]) => (l.stays.at(-1)?.to === undefined ? 1e15 : 0) + (l.stays.at(-1)?.to ?? l.stays.at(-1)?.from ?? 0)
    const first = (l: (typeof was)[0]) => Number(l.audience === route.query.get('audience'))
    return was.filter((l) => live.row(l.audience) || l.stays.at(-1)?.to === undefined).sort((a, b) => first(b) - first(a) || rank(b) - rank(a))
  })
  const never = $derived.by(() => {
    const was = new Set(lanes.map((l) => l.audience))
    const rest = (live.rows ?? []).filter((r) => !was.has(r.key) && r.is.status !== 'paused' && noun(r.is.scope) === noun(known?.entity))
    const soon = new Set([route.query.get('audience'), ...(why?.ahead ?? []).map((a) => a.audience)])
    return [...rest.filter((r) => soon.has(r.key)), ...rest.filter((r) => !soon.has(r.key))]
  })
  /** A new audience is in no lane yet: it was true of the person when its rule was. */
  const fresh = $derived(draft && of === '' && why ? [{ audience: why.audience, shadow: true, stays: (why.when.spans ?? []).map(([from, to]) => ({ from, to: to < instant ? to : undefined, why: '', byTime: false })) }] : [])
  const drawn = $derived([...fresh, ...lanes, ...(all ? never : never.slice(0, Math.max(0, others))).map((r) => ({ audience: r.key, shadow: r.is.status === 'shadow', stays: [] }))])
  const chosen = $derived(route.query.get('audience') ?? drawn[0]?.audience)
  const traits = $derived(Object.entries(known?.traits ?? {}))
  const title = $derived(fullName(known?.traits))
  const owner = $derived(known?.entity && (known.userId || known.anonymousId))
  const traitsSet = $derived(traitsTold(events, known?.traits ?? {}))
  const everyVisit = $derived(visits(events, known?.idle ?? idle))
  /** Sessions by their numbers, each with its beginning and end. */
  const sessions = $derived(everyVisit.map((v, i) => ({ n: (known?.sessions ?? 0) - i, from: v.from, to: i === 0 && known?.session ? live.now : v.to })))
  const visit = $derived(everyVisit.find((v) => v.from <= instant) ?? everyVisit.at(-1))
  let held = $state.raw<Frame>() // where somebody put the frame
  let moving = $state(false) // somebody has it in hand
  /** Nothing happened for long, and nothing will for as long. */
  const gone = $derived.by(() => {
    if (at !== undefined || !visit || known?.session) return false
    const quiet = instant - visit.to
    return quiet > 4 * Math.max(visit.to - visit.from, 15_000) && (why?.ahead ?? []).every((a) => a.at - instant > quiet)
  })
  /** A visit, and some time behind it: up to now, unless that would leave no room for the visit. */
  const fitting = $derived.by((): Frame => {
    const first = visit?.from ?? instant - 60_000
    const last = gone ? visit!.to : at === undefined ? instant : Math.max(instant, visit?.to ?? 0)
    const long = Math.max(last - first, 5000)
    const next = at === undefined && !gone && why ? Math.min(...(why.ahead ?? []).filter((a) => a.audience === why!.audience).map((a) => a.at - last)) : Infinity
    return [first - Math.max(500, long * 0.02), last + Math.max(long * 0.28, next < long ? next * 1.4 : 0)]
  })
  /** What is drawn. Where that has the present in it, it keeps it. */
  const frame = $derived.by((): Frame => {
    if (!held || moving || at !== undefined) return held ?? fitting
    return gone && instant > held[1] ? held : [held[0], Math.max(held[1], instant + 0.04 * (instant - held[0]))]
  })
  const stops = $derived([...new Set([...events.map((e) => e.at), ...[...(line?.changes ?? []), ...(line?.shadows ?? [])].map((c) => Date.parse(c.at))])].sort((a, b) => a - b))
  /** The conditions with the times in which they were true: those are asked for less often. */
  const whyShown = $derived.by(() => {
    if (!why || at !== undefined || spans?.of !== why.audience) return why
    const known = new Map(leaves(spans.tree).map((x) => [x.condition, x.spans]))
    const joined = (x: Explained): Explained => ({ ...x, spans: known.get(x.condition), of: x.of?.map(joined) })
    return { ...why, when: joined(why.when) }
  })
  const counted = $derived.by(() => {
    const found = new Set<string>()
    const look = (x: Explained) => {
      for (const e of [...(x.events ?? []), ...(x.steps ?? []).flatMap((s) => s.event ?? [])]) found.add(`${e.partition}.${e.sequence}`)
      x.of?.forEach(look)
    }
    if (why) look(why.when)
    return found
  })

  onMount(() =>
    keepAsking(every, async (signal) => {
      if (!key) return
      try {
        const k = await question('session', { key }, signal)
        if (!line || k.seq !== known?.seq) {
          line = await question('timeline', { key, limit: page }, signal)
          next ??= line.next
        }
        known = k
        await explain(signal)
        trouble = ''
      } catch (error) {
        if (!signal.aborted) trouble = (error as Error).message
      }
    }),
  )

  /** Asks why, as of the instant that is looked at. What has passed is asked for once. */
  async function explain(signal?: AbortSignal) {
    const audience = chosen
    if (!audience) return
    const long = frame[1] - frame[0]
    const [from, far] = [Math.round(frame[0] - long / 2), Math.round(frame[1] + long)] // so that the frame can be moved
    if (at !== undefined) {
      const asked = `${at} ${audience} ${of}`
      if (told === asked) return
      const late = setTimeout(() => (reading = true), patience)
      try {
        const found = await question('explain', { ...fully, key, audience, at, from, until: far, draft }, signal)
        if (asked === `${Number(route.query.get('at'))} ${chosen} ${of}`) [why, told] = [found, asked]
      } finally {
        clearTimeout(late)
        reading = false
      }
      return
    }
    told = ''
    const found = await question('explain', { ...fully, key, audience }, signal)
    if (at !== undefined || audience !== chosen) return // somebody looks at something else by now
    why = found
    void lookBack(audience, from, far, signal)
  }

  /** Asks when the conditions were true. The first time the node reads the log for it, which may take seconds. */
  async function lookBack(audience: string, from: number, until: number, signal?: AbortSignal) {
    if (!known || looking || (spans?.of === audience && spans.seq === known.seq && spans.from <= frame[0] && spans.until >= frame[1])) return
    looking = true
    const { seq } = known
    try {
      const recorded = await question('explain', { key, audience, from, until }, signal)
      spans = { of: audience, seq, from, until, tree: recorded.when }
    } catch {
      // the lanes are there without it
    }
    looking = false
  }

  const again = () => void explain().catch((error: Error) => (trouble = error.message))

  const within = (at: number) => frame[0] <= at && at <= frame[1]

  function go(to?: number) {
    if (!within(to ?? live.now)) held = undefined
    route.set('at', to === undefined ? undefined : String(to))
    again()
  }

  function turn(by: number) {
    const i = drawn.findIndex((l) => l.audience === chosen)
    const to = drawn[(i + by + drawn.length) % drawn.length]
    if (to) choose(to.audience)
  }

  /** Goes on where the log was left, until there is something or the log begins. */
  async function back() {
    most += 50
    while (next && events.length < most) {
      const more = await question('timeline', { key, limit: page, before: next })
      ;[earlier, next] = [[...earlier, ...more.events], more.next]
    }
  }

  const id = (e: Recorded) => `${e.partition}.${e.sequence}`

  function open(e: Recorded) {
    opened = opened === id(e) ? undefined : id(e)
    most = Math.max(most, events.indexOf(e) + 1)
  }

  function choose(audience: string) {
    if (of !== undefined) route.set('draft')
    route.set('audience', audience)
    again()
  }

  function lookAt(v: Visit) {
    held = undefined
    go(v === everyVisit[0] ? undefined : v.to)
  }

  /** The instant that is looked at stays in the frame. */
  function settle() {
    const inside = stops.filter(within)
    const nearest = instant > frame[1] ? (inside.at(-1) ?? Math.round(frame[1])) : instant < frame[0] ? (inside[0] ?? Math.round(frame[0])) : undefined
    told = '' // the conditions are asked for as far as they are drawn
    moving = false
    if (nearest === undefined) again()
    else go(nearest)
  }
</script>

{#if !key}
  <h1>Users</h1>
  <Lazy load={() => import('./find/Find.svelte')} props={{}} />
  {#if live.feed.length}
    <h2>Users who recently entered or exited</h2>
    <ul class="card last">
      {#each live.feed.filter((h, i, all) => all.findIndex((other) => other.key === h.key) === i).slice(0, 12) as h (h.key)}
        <li><a class="one-line" href={person(h.key)} title={h.key}>{short(h.key, 40)}</a><span class="one-line">{h.changes[0]!.type === 'entered' ? 'entered' : 'exited'} {live.nameOf(h.changes[0]!.audience)}</span><time>{when(h.at, live.now)}</time></li>
      {/each}
    </ul>
  {/if}
{:else}
  <div class="page">
    <div class="head">
      <h1 title={key}>{short(title || key, 60)}{#if title}{' '}<code class="quiet">{short(key, 60)}</code>{/if}</h1>
      {#if known && known.seq > 0}<Moment {at} {stops} {go} {turn} />{/if}
      {#if known && known.seq > 0}
        <p class="quiet">
          {#if at !== undefined}
            As of {when(at, live.now)}, {why?.session ? `${span(at - why.session)} into a session` : 'between sessions'}
          {:else if known.session}
            Session {number(known.sessions)}: active for {span(live.now - known.session.start)}, {count(known.session.events, 'event')}; times out at {due(known.session.ends, live.now)}
          {:else}
            No active session; last seen {when(known.lastMessage ?? known.at, live.now)}, {count(known.sessions, 'session')} in total
          {/if}
        </p>
        {#if traits.length}
          <dl>{#each traits as [name, v] (name)}<div><dt>{name}</dt><dd>{value(v)}</dd></div>{/each}</dl>
        {/if}
        {#each Object.entries(known.enrollments ?? {}).filter(([, e]) => e.heldOut && e.at <= instant) as [audience, e] (audience)}
          <p>Held out of <b>{live.nameOf(audience)}</b> since {when(e.at, live.now)}: gets none of its messages, for comparison.</p>
        {/each}
        {#if owner}<p>Belongs to <a class="link" href={person(owner)}>{short(owner, 60)}</a>.</p>{/if}
        {#if known.signedInAs}<p>Merged into user <a class="link" href={person(known.signedInAs)}>{known.signedInAs}</a>, who now has this history.</p>{/if}
        {#if known.linked?.length}
          <p class="quiet">Includes the merged history of {#each known.linked as other, i (other)}{i ? ', ' : ''}<a class="link" href={person(other)}>{short(other)}</a>{/each}.</p>
        {/if}
      {/if}
    </div>
    {#if trouble}<p class="trouble" role="status">{trouble}</p>{/if}
    {#if known?.seq === 0}
      <p class="card nobody">No user found for “{key}”. Check the ID, or <a class="link" href="#/people">search by e-mail address</a>.
        {#each scopes as scope (scope)}<br />Or open the <a class="link" href={person(`${scope}:${key}`)}>{noun(scope)} {key}</a>.{/each}
      </p>
    {:else if known}
      <Lazy load={() => import('./campaign/Why.svelte')} props={{ key }} />
      {#if visit}
        <Overview visits={everyVisit} events={events.map((e) => e.at)} here={!!known.session} from={frame[0]} to={frame[1]} now={Math.max(live.now, known.at)} end={Math.max(known.session?.ends ?? 0, fitting[1])} more={!!next} choose={lookAt} {back} move={(from, to) => ([held, moving] = [[from, to], true])} {settle} />
      {/if}
      <section class="card lanes" aria-label="Timeline">
        <Lanes lanes={drawn} events={[...events].reverse().filter((e) => e.at >= frame[0] && e.at <= frame[1])} told={traitsSet.filter((t) => t.at >= frame[0] && t.at <= frame[1])} from={frame[0]} to={frame[1]} at={Math.max(frame[0], instant)} present={at === undefined} why={whyShown} {chosen} {counted} sessions={sessions.filter((s) => s.n > 0 && s.to >= frame[0] && s.from <= frame[1])} {choose} {open} />
        {#if never.length > others}<p class="under"><button class="more" onclick={() => (all = !all)}>{all ? 'Fewer audiences' : count(never.length - others, 'more audience')}</button></p>{/if}
      </section>
      <Lazy load={() => import('./members/Owned.svelte')} props={{ key, linked: known.linked ?? [], claimed: known.owned ?? [] }} />
      <div class="two">
        <section class="card answer" aria-label="Explanation" aria-live="polite">
          {#if reading}<p class="quiet">Looking back to {when(instant, live.now)}…</p>{/if}
          {#if draft && why && !reading}
            <p class="draft">Evaluated with your <a class="link" href={editor(of!)}>draft</a> over the recorded history. <button class="button" onclick={() => (route.set('draft'), again())}>Show actual result</button></p>
          {/if}
          {#if why && !reading}<Answer {why} now={instant} />{/if}
        </section>
        <section class="card" aria-label="Events">
          <h2>Events <span class="quiet">newest first</span></h2>
          <ul>
            {#each events.slice(0, most) as e (id(e))}
              <li>
                <button class="event" class:counts={counted.has(id(e))} aria-expanded={opened === id(e)} onclick={() => open(e)}>
                  <time>{when(e.occurred, live.now)}</time><b>{nameOf(e)}</b><span class="one-line quiet">{e.key === key ? '' : `as ${short(e.key)} `}{particulars(e)}</span>
                </button>
                {#if e.duplicate}<p class="quiet none">A duplicate, which did not count.</p>{/if}
                {#if e.ignored}<p class="quiet none">Usher {e.ignored}.</p>{/if}
                {#if opened === id(e)}
                  <pre>{JSON.stringify(e.body, null, 2)}</pre>
                  {#if e.at - e.occurred >= 1000}<p class="quiet place">Received {span(e.at - e.occurred)} later, at {clock(e.at)}.</p>{/if}
                {/if}
              </li>
            {:else}
              <li class="quiet none">No recent events for this {noun(known?.entity)}.</li>
            {/each}
          </ul>
          {#if events.length > most || next}<button class="more" onclick={back}>Earlier</button>{/if}
        </section>
      </div>
      {#if who.admin}<p class="erase"><button class="button" onclick={() => (erasing = true)}>Erase this {noun(known?.entity)}</button></p>{/if}
    {/if}
  </div>
  {#if erasing}
    <Lazy load={() => import('./members/Erase.svelte')} props={{ keys: [key], close: (erased: boolean) => (erased ? (location.hash = '#/people') : (erasing = false)) }} />
  {/if}
{/if}

<style>
  h1 {
    font-size: 22px;
    font-weight: 620;
    line-height: 28px;
    overflow-wrap: anywhere;
  }
  h2 {
    margin: 18px 0 8px;
    font-size: 13px;
    font-weight: 620;
  }
  .head {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    gap: 0 20px;
    align-items: start;
    margin-bottom: 14px;
  }
  .head > :global(:not(h1, [role='group'])) {
    grid-column: 1 / -1;
  }
  dl {
    display: flex;
    flex-wrap: wrap;
    gap: 2px 16px;
  }
  dl div {
    display: flex;
    gap: 5px;
  }
  dt {
    color: var(--ink-2);
  }
  dd {
    font-weight: 620;
    overflow-wrap: anywhere;
  }
  .link {
    font-weight: 560;
    text-decoration: underline;
    text-underline-offset: 3px;
  }
  .trouble {
    margin-bottom: 14px;
    border-radius: 8px;
    padding: 8px 14px;
    background: var(--attention-soft);
    color: var(--attention);
  }
  .last {
    max-width: 560px;
  }
  .last li {
    display: grid;
    grid-template-columns: minmax(0, 2fr) minmax(0, 3fr) auto;
    gap: 12px;
    border-top: 1px solid var(--line);
    padding: 6px 18px;
  }
  .last li:first-child {
    border: 0;
  }
  .last a {
    font-weight: 620;
  }
  .erase {
    order: 2;
    margin-top: 14px;
  }
  .nobody {
    padding: 18px;
    overflow-wrap: anywhere;
  }
  .two {
    display: grid;
    grid-template-columns: minmax(0, 3fr) minmax(0, 2fr);
    gap: 14px;
    align-items: start;
  }
  .lanes {
    margin-bottom: 14px;
  }
  .under {
    display: flex;
    border-top: 1px solid var(--line);
    padding: 0 8px;
  }
  .under button,
  .more {
    border: 0;
    padding: 8px 10px;
    background: none;
    color: var(--ink-2);
  }
  .under .more {
    margin-left: auto;
  }
  .two h2 {
    margin: 0;
    padding: 12px 18px 8px;
  }
  .two h2 span {
    font-weight: 400;
  }
  .two li {
    border-top: 1px solid var(--line);
  }
  .event {
    display: grid;
    grid-template-columns: auto auto minmax(0, 1fr);
    gap: 12px;
    width: 100%;
    border: 0;
    padding: 6px 18px;
    background: none;
    text-align: left;
  }
  .event:focus-visible {
    outline-offset: -3px;
  }
  .event b {
    font-weight: 560;
  }
  .event.counts b::after {
    content: ' •';
  }
  time {
    color: var(--ink-2);
    font-variant-numeric: tabular-nums;
  }
  pre {
    margin: 0 18px 10px;
    border-radius: 6px;
    padding: 10px 12px;
    background: var(--sunk);
    overflow-x: auto;
  }
  .place {
    padding: 0 18px 10px;
    font-size: 12px;
  }
  .none {
    padding: 6px 18px 12px;
  }
  .two .more {
    width: 100%;
    border-top: 1px solid var(--line);
  }
  .draft {
    margin-bottom: 10px;
    color: var(--draft);
  }
  .draft button {
    margin-left: 6px;
    color: var(--ink);
  }
  .answer {
    min-height: 120px;
    padding: 16px 20px;
  }
  @media (max-width: 899px) {
    .page {
      display: flex;
      flex-direction: column;
      gap: 14px;
    }
    .two {
      display: contents;
    }
    .head {
      grid-template-columns: minmax(0, 1fr);
      gap: 8px;
    }
    .head,
    .lanes {
      margin: 0;
    }
    .lanes,
    .answer ~ section {
      order: 1;
    }
  }
</style>
