<script lang="ts">
  import { onMount } from 'svelte'
  import type { Schemas } from './api'
  import { keepAsking, question } from './ask'
  import { live } from './live.svelte'
  import Loading from './Loading.svelte'
  import { count, milliseconds, number, quoted, rate, sentence, span, unusable, waiting, when } from './words'

  type Member = Schemas['MemberStatus']
  type Status = Schemas['ClusterStatus']
  type Finding = Schemas['BusFinding']

  const every = 1000
  const handsMax = 12 // changes of hands that are shown
  const numbered = 20 // with more partitions a cell is too narrow for its number

  let status = $state.raw<Status>()
  let findings = $state.raw<Finding[]>()
  let examined = $state(0)
  let examining = $state(false)
  let trouble = $state('')
  const lags: ReturnType<typeof waiting>[] = []
  let slow = $state.raw(new Set<number>()) // partitions that do not catch up

  const serving = $derived(status?.partitions.filter((p) => p.state === 'serving').length ?? 0)
  const most = $derived(Math.max(1, ...(status?.partitions.map((p) => p.sessions) ?? [])))
  const hands = $derived([...(status?.partitions ?? [])].filter((p) => p.owner).sort((a, b) => Date.parse(b.since) - Date.parse(a.since)))
  const alarms = $derived(Object.entries(status?.alarms ?? {}).filter(([, n]) => n > 0))
  const rejected = $derived(Object.entries(status?.rejectedBy ?? {}).filter(([, n]) => n > 0))
  const rank = { error: 0, warning: 1, note: 2, ok: 3 }
  const worst = $derived([...(findings ?? [])].sort((a, b) => rank[a.severity] - rank[b.severity]))
  const tally = $derived((['error', 'warning', 'note'] as const).map((s) => count(findings?.filter((f) => f.severity === s).length ?? 0, s)).join(', '))
  const causes: Record<string, string> = { first: 'initial assignment', join: 'node joined', leave: 'node left', evicted: 'failover', forced: 'manual move' }
  const standing = (m: Member) => (!m.answers ? 'not responding' : m.leaving ? 'shutting down' : !m.leased ? 'lease lost' : !m.ready ? 'catching up' : `up ${span(m.uptimeSeconds * 1000)}`)

  onMount(() => {
    void examine()
    return keepAsking(every, async (signal) => {
      try {
        ;[status, trouble] = [await question('status', {}, signal), '']
        slow = new Set(status.partitions.filter((p) => (lags[p.partition] ??= waiting())(p.lag)).map((p) => p.partition))
      } catch (error) {
        if (!signal.aborted) trouble = (error as Error).message
      }
    })
  })

  async function examine() {
    examining = true
    try {
      const found = await question('doctor', {})
      ;[findings, examined] = [found.findings, Date.parse(found.at)]
    } catch (error) {
      trouble = (error as Error).message
    }
    examining = false
  }
</script>

{#if status}
  <div class="head">
    <div>
      <h1>{count(status.members.length, 'node')} {status.members.length === 1 ? 'serves' : 'serve'} {serving === status.partitions.length ? 'all' : `${serving} of`} {count(status.partitions.length, 'partition')}</h1>
      <p class="quiet">
        {status.total.lag ? `Backlog of ${count(status.total.lag, 'event')}` : 'No backlog'}, {alarms.length ? alarms.map(([kind, n]) => `${kind.replaceAll('_', ' ')} ${n}`).join(', ') : 'no alarms'}. Version {status.version}.
      </p>
    </div>
    <dl>
      <div><dd class="figure">{number(status.total.lag)}</dd><dt>backlog (events)</dt></div>
      <div><dd class="figure">{number(status.total.sessions)}</dd><dt>users {status.total.copies ? 'and entities ' : ''}in memory</dt></div>
      {#if live.figures?.latency}<div><dd class="figure">{milliseconds(live.figures.latency.p50)}</dd><dt>p50 latency</dt></div><div><dd class="figure">{milliseconds(live.figures.latency.p99)}</dd><dt>p99 latency</dt></div>{/if}
      {#if status.lateness}<div><dd class="figure">{milliseconds(status.lateness.p99)}</dd><dt>p99 timer delay</dt></div>{/if}
      <div><dd class="figure">{number(status.total.rejected)}</dd><dt>rejected events</dt></div>
    </dl>
  </div>
  {#if rejected.length}
    <p class="trouble">Rejected events: {rejected.map(([reason, n]) => `${unusable(reason)} (${number(n)})`).join(', ')}. See <a href="#/events">Events</a> for recent examples, or read the REJECTED stream.</p>
  {/if}
{:else}
  <h1 class="unseen">Cluster</h1>
  {#if !trouble}<Loading />{/if}
{/if}
{#if trouble}<p class="trouble" role="status">{trouble}</p>{/if}
{#if status}
  <!-- svelte-ignore a11y_no_noninteractive_tabindex -->
  <div class="card scroll" role="region" aria-label="Nodes and partitions" tabindex="0">
    <table class="nodes" class:many={status.partitions.length > numbered}>
      <thead>
        <tr>
          <th scope="col">Node</th><th scope="col" class="n">Events/s</th><th scope="col" class="n">Transitions/s</th><th scope="col" class="n">Users</th>
          {#each status.partitions as p (p.partition)}<th scope="col" class="cell"><span class="unseen">partition </span>{p.partition}</th>{/each}
        </tr>
      </thead>
      <tbody>
        {#each status.members as m (m.id)}
          <tr>
            <th scope="row" class:ill={!m.answers || !m.ready || !m.leased}><b>{m.name}</b><span>{standing(m)}{#if m.rejoins}, rejoined {count(m.rejoins, 'time')}{/if}</span></th>
            <td class="n figure">{rate(m.rates.messages)}</td><td class="n figure">{rate(m.rates.transitions)}</td><td class="n figure">{number(m.sessions)}</td>
            {#each status.partitions as p (p.partition)}
              <td class="cell">
                {#if p.owner === m.name}
                  <span class="own" class:ill={p.state !== 'serving'} title="Partition {p.partition}: {p.state}, {count(p.sessions, 'user')} in memory, backlog of {count(p.lag, 'event')}">
                    <i style:height="{(p.sessions / most) * 100}%"></i><em>{number(p.sessions)}</em>
                  </span>
                {:else}<span class="none" aria-hidden="true">–</span>{/if}
              </td>
            {/each}
          </tr>
        {/each}
      </tbody>
      <tfoot>
        <tr><th scope="row" colspan="4">Backlog (events)</th>{#each status.partitions as p (p.partition)}<td class="cell" class:ill={slow.has(p.partition)}>{number(p.lag)}</td>{/each}</tr>
        <tr><th scope="row" colspan="4">Checkpoint age (s)</th>{#each status.partitions as p (p.partition)}<td class="cell">{p.checkpointAge < 0 ? '–' : Math.round(p.checkpointAge / 1000)}</td>{/each}</tr>
      </tfoot>
    </table>
  </div>
{/if}
<div class="two">
  <section class="card" aria-label="Health checks">
    <h2>Health checks {#if findings}<span class="quiet">{tally} · checked {when(examined, live.now)}</span>{/if}<button class="button" disabled={examining} onclick={examine}>{examining ? 'Checking' : 'Check again'}</button></h2>
    {#if !findings && examining}<Loading what="Checking" />{/if}
    <ul>
      {#each worst as f, i (i)}
        <li class={f.severity}>
          <span class="mark"><span class="unseen">{f.severity}</span><span aria-hidden="true">{{ ok: '✓', note: 'i', warning: '!', error: '✕' }[f.severity]}</span></span>
          <b>{f.check}</b>
          <div>
            {#if f.about}<span class="quiet">{f.about}:</span>{' '}{/if}{quoted(f.found)}
            {#if f.remedy}<p class="quiet">{sentence(f.remedy)}</p>{/if}
            {#if f.detail}
              <details class="quiet">
                <summary>Technical details</summary>
                {#each f.detail.split('\n') as line, n (n)}<p>{line}</p>{/each}
              </details>
            {/if}
          </div>
        </li>
      {/each}
    </ul>
  </section>
  <section class="card" aria-label="Rebalances and failovers">
    <h2>Rebalances and failovers <span class="quiet">newest first, with catch-up time</span></h2>
    <ul class="hands">
      {#each hands.slice(0, handsMax) as p (p.partition)}
        <li><time>{when(Date.parse(p.since), live.now)}</time><span>Partition {p.partition}</span><span class="one-line">{#if p.from}{p.from} →{' '}{/if}<b>{p.owner}</b></span><span class="quiet why">{causes[p.cause] ?? p.cause}</span><span class="took">{p.takeoverTook < 0 ? '–' : p.takeoverTook < 1000 ? `${p.takeoverTook} ms` : span(p.takeoverTook)}</span></li>
      {/each}
    </ul>
  </section>
</div>

<style>
  .head {
    display: flex;
    flex-wrap: wrap;
    justify-content: space-between;
    gap: 12px;
    margin-bottom: 14px;
  }
  h1 {
    font-size: 22px;
    font-weight: 620;
    line-height: 28px;
  }
  dl {
    display: flex;
  }
  dl div {
    display: flex;
    flex-direction: column;
    border-left: 1px solid var(--edge);
    padding: 0 24px 0 18px;
  }
  dl dd {
    font-size: 20px;
    font-weight: 560;
    line-height: 26px;
  }
  dt {
    color: var(--ink-2);
    font-size: 12px;
  }
  .trouble {
    margin-bottom: 14px;
    border-radius: 8px;
    padding: 8px 14px;
    background: var(--attention-soft);
    color: var(--attention);
  }
  .scroll {
    position: relative; /* what is not seen scrolls along */
    overflow-x: auto;
    padding: 6px 18px;
  }
  table {
    width: 100%;
    border-collapse: collapse;
    font-variant-numeric: tabular-nums;
  }
  th {
    padding: 6px 8px 6px 0;
    font-weight: 400;
    text-align: left;
    white-space: nowrap;
  }
  thead th,
  tfoot th,
  tfoot td {
    color: var(--ink-2);
    font-size: 12px;
  }
  tbody tr,
  tfoot tr {
    border-top: 1px solid var(--line);
  }
  tbody th b,
  tbody th span {
    display: block;
  }
  tbody th span {
    color: var(--ink-2);
    font-size: 12px;
    line-height: 16px;
  }
  b {
    font-weight: 620;
  }
  td {
    padding: 6px 0;
  }
  .n {
    padding-right: 16px;
    text-align: right;
  }
  .cell {
    min-width: 44px;
    padding-right: 2px;
    padding-left: 2px;
    text-align: center;
  }
  .own {
    position: relative;
    display: grid;
    place-items: center;
    height: 38px;
    border-radius: 4px;
    overflow: hidden;
    background: var(--in-soft);
  }
  .own i {
    position: absolute;
    inset: auto 0 0;
    background: light-dark(#8cc4bd, #1c5b54);
  }
  .own em {
    position: relative;
    font-style: normal;
    font-weight: 560;
  }
  .own.ill {
    background: var(--attention-soft);
    color: var(--attention);
  }
  .many .cell {
    min-width: 14px;
    padding: 6px 1px;
    font-size: 10px;
  }
  .many em {
    display: none;
  }
  th.ill span,
  td.ill {
    color: var(--attention);
  }
  .none {
    color: var(--ink-3);
  }
  .two {
    display: grid;
    grid-template-columns: minmax(0, 3fr) minmax(0, 2fr);
    gap: 14px;
    align-items: start;
    margin-top: 14px;
  }
  h2 {
    display: flex;
    align-items: center;
    gap: 8px;
    min-height: 44px;
    padding: 6px 18px;
    font-size: 13px;
    font-weight: 620;
  }
  h2 span {
    font-weight: 400;
    font-size: 12px;
  }
  h2 button {
    margin-left: auto;
  }
  li {
    display: grid;
    grid-template-columns: 18px 92px minmax(0, 1fr);
    gap: 8px;
    border-top: 1px solid var(--line);
    padding: 7px 18px;
    overflow-wrap: anywhere;
  }
  .mark {
    font-weight: 620;
  }
  .mark + b::first-letter {
    text-transform: uppercase;
  }
  .note .mark > :last-child {
    display: inline-grid;
    width: 16px;
    height: 16px;
    place-items: center;
    border: 1.3px solid;
    border-radius: 50%;
    font-size: 11px;
    line-height: 1;
  }
  .ok .mark {
    color: var(--in);
  }
  .warning .mark {
    color: var(--attention);
  }
  .error .mark {
    color: var(--error);
  }
  .two p {
    white-space: pre-line;
  }
  .hands li {
    grid-template-columns: auto 86px minmax(0, 1fr) auto 56px;
    gap: 14px;
  }
  .took {
    text-align: right;
    font-variant-numeric: tabular-nums;
  }
  time {
    color: var(--ink-2);
    font-variant-numeric: tabular-nums;
  }
  @media (max-width: 899px) {
    .two {
      grid-template-columns: minmax(0, 1fr);
    }
  }
  @media (max-width: 699px) {
    dl {
      display: grid;
      grid-template-columns: repeat(3, auto);
      gap: 10px 0;
    }
    dl div {
      padding: 0 12px 0 10px;
    }
    dl div:nth-child(3n + 1) {
      border: 0;
      padding-left: 0;
    }
    .hands li {
      grid-template-columns: auto auto 1fr auto;
    }
    .hands .why {
      display: none;
    }
  }
  summary {
    width: fit-content;
    line-height: 24px;
    cursor: pointer;
  }
</style>
