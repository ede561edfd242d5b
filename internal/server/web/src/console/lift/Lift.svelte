<script lang="ts">
  import { onMount } from 'svelte'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { audience, route } from '../route.svelte'
  import { count, number, span, when } from '../words'
  import Difference from './Difference.svelte'
  import { amount, type Progress, rateFormats, readReport, type Report, signedAmount } from './report'

  const key = route.of
  // A report scans every user, so it refreshes itself only while it is quick and too early to tell.
  const quickMax = 2000
  const refreshAfter = 5000
  const closed = new AbortController()

  let report = $state.raw<Report>()
  let progress = $state.raw<Progress>()
  let running = $state(false)
  let trouble = $state('')
  let exclude = $state('')
  let timer: ReturnType<typeof setTimeout>

  const row = $derived(live.row(key))
  const others = $derived(
    (live.rows ?? []).filter((r) => r.key !== key && r.is.status === 'active' && r.is.scope === row?.is.scope),
  )
  const hasRevenue = $derived(!!(report?.goal?.sum ?? report?.goal?.formula))
  const early = $derived(report?.verdict === 'too_early')
  const formats = $derived(
    rateFormats(report?.rateDifference ? report.rateDifference.high - report.rateDifference.low : 0),
  )
  const arms = $derived.by(() => {
    if (!report) return []
    return [
      { name: 'Treated', ...report.treated },
      ...(report.holdoutPercent ? [{ name: 'Held out', ...report.heldOut }] : []),
    ]
  })

  async function load() {
    if (running) return
    clearTimeout(timer)
    running = true
    progress = undefined
    const began = Date.now()
    const asked = exclude
    try {
      report = await readReport(key, asked, (p) => (progress = p), closed.signal)
      trouble = ''
      if (early && Date.now() - began < quickMax) timer = setTimeout(load, refreshAfter)
    } catch (error) {
      trouble = (error as Error).message
    }
    running = false
    if (asked !== exclude) leaveOut(exclude)
  }

  /** The figures that are shown belong to the previous choice. */
  function leaveOut(chosen: string) {
    exclude = chosen
    report = undefined
    trouble = ''
    void load()
  }

  onMount(() => {
    void load()
    return () => {
      closed.abort()
      clearTimeout(timer)
    }
  })
</script>

<header>
  <div>
    <h1>Lift: <a href={audience(key)}>{live.nameOf(key)}</a></h1>
    {#if row}<p class="quiet">{row.about}</p>{/if}
  </div>
  {#if running}
    <p class="progress quiet">
      {#if progress?.total}
        <progress aria-label="Records scanned" max={progress.total} value={progress.scanned}></progress>
        {number(progress.scanned)} of {count(progress.total, 'stored record')}
      {:else}
        <progress aria-label="Records scanned"></progress>
      {/if}
    </p>
  {/if}
  {#if others.length}
    <label class="exclude">
      Leave out
      <select bind:value={() => exclude, leaveOut}>
        <option value="">Nobody</option>
        {#each others as other (other.key)}<option value={other.key}>{live.nameOf(other.key)}</option>{/each}
      </select>
    </label>
  {/if}
  <button class="button" aria-disabled={running} onclick={load}>Refresh</button>
</header>

{#if trouble}<p class="trouble" role="alert">{trouble}</p>{/if}

{#if !report && !trouble}<Loading what="Reading every user's state" />{/if}
{#if report}
  <div class="report">
    <section class="card result" aria-label="Result">
      <p class="summary" role="status">{report.summary}</p>
      <p class="quiet">
        {#if report.goal}Goal: {report.goal.event} within {span(report.goal.withinMs)} of the first entry.{/if}
        {#if report.holdoutPercent}Holdout: {report.holdoutPercent}%.{/if}
        {#if report.started}Started {when(Date.parse(report.started), live.now)}.{/if}
        {#if report.treated.enrolled + report.heldOut.enrolled}Data as of {when(
            Date.parse(report.asOf),
            live.now,
          )}.{/if}
      </p>
      {#if report.excluded}
        {@const { audience: of, treated, heldOut, later } = report.excluded}
        <p class="quiet" data-testid="excluded">
          Left out as members of {live.nameOf(of)}: {number(treated)} treated and {number(heldOut)} held out.
          {#if later}Still counted, because they joined it after they entered the campaign: {number(later)}.{/if}
        </p>
      {/if}
    </section>

    {#if report.rateDifference}
      <div class="differences">
        <Difference
          title="Difference in conversion rate, in percentage points"
          interval={report.rateDifference}
          format={formats.points}
          muted={early}
        />
        {#if hasRevenue && report.revenueDifference}
          <Difference
            title="Difference in revenue per user"
            interval={report.revenueDifference}
            format={signedAmount}
            muted={early}
          />
        {/if}
      </div>
    {/if}

    <section class="card" aria-label="Arms">
      <table>
        <thead>
          <tr>
            <th scope="col"><span class="unseen">Measure</span></th>
            {#each arms as arm (arm.name)}<th scope="col">{arm.name}</th>{/each}
          </tr>
        </thead>
        <tbody>
          {#snippet measure(name: string, cell: (arm: Report['treated']) => string)}
            <tr>
              <th scope="row">{name}</th>
              {#each arms as arm (arm.name)}<td>{cell(arm)}</td>{/each}
            </tr>
          {/snippet}
          {@render measure('Enrolled', (arm) => number(arm.enrolled))}
          {#if report.goal}
            {@render measure('Goal window closed', (arm) => number(arm.closed))}
            {@render measure('Converted', (arm) => number(arm.converted))}
            {@render measure('Conversion rate', (arm) => (arm.closed ? formats.percent(arm.rate) : '–'))}
            {@render measure('95% interval', (arm) =>
              arm.closed ? `${formats.percent(arm.rateLow)} to ${formats.percent(arm.rateHigh)}` : '–',
            )}
          {/if}
          {#if hasRevenue}
            {@render measure(`Revenue (${report.goal?.sum ?? 'by formula'})`, (arm) => amount(arm.revenue))}
            {@render measure('Revenue per user', (arm) => (arm.closed ? amount(arm.revenuePerPerson) : '–'))}
          {/if}
        </tbody>
      </table>
      <p class="notes quiet">
        {#if report.delivery}
          Reached by a {report.delivery.mode}'s delivery: {number(report.delivery.delivered)} of
          {count(report.treated.enrolled, 'treated user')}.
        {:else}Deliveries are unknown.{/if}
        {#if report.goal}Conversions and revenue count only users whose goal window has closed.{/if}
        {#if report.mixed}{count(report.mixed, 'user')} had been both treated and held out, under different IDs, before signing
          in. Each counts in the group that they joined first.{/if}
        {#if report.unreadable}The state of {count(report.unreadable, 'user')} could not be read and is left out.{/if}
      </p>
    </section>
  </div>
{/if}

<style>
  header {
    display: flex;
    flex-wrap: wrap;
    align-items: end;
    gap: 10px;
    margin-bottom: 14px;
  }
  header div {
    flex: 1 1 320px;
    min-width: 0;
    overflow-wrap: anywhere;
  }
  h1 {
    font-size: 22px;
    font-weight: 620;
    line-height: 28px;
  }
  .progress {
    display: flex;
    align-items: center;
    gap: 8px;
    height: 32px;
    font-variant-numeric: tabular-nums;
  }
  .exclude {
    display: flex;
    align-items: center;
    gap: 8px;
    white-space: nowrap;
  }
  select {
    max-width: 200px;
    height: 32px;
    border: 1px solid var(--edge);
    border-radius: 6px;
    padding: 0 8px;
    background: var(--card);
    color: inherit;
    font: inherit;
  }
  progress {
    width: 110px;
    accent-color: var(--in-fill);
  }
  .report,
  .differences {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: 14px;
  }
  .differences {
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 420px), 1fr));
  }
  .result {
    padding: 14px 18px;
    overflow-wrap: anywhere;
  }
  .summary {
    margin-bottom: 4px;
    font-size: 16px;
    font-weight: 560;
    line-height: 24px;
  }
  table {
    width: 100%;
    border-collapse: collapse;
    table-layout: fixed;
    font-variant-numeric: tabular-nums;
  }
  th,
  td {
    border-bottom: 1px solid var(--line);
    padding: 7px 18px 7px 0;
    text-align: right;
    overflow-wrap: anywhere;
  }
  th {
    font-weight: 620;
  }
  th:first-child {
    padding: 7px 0 7px 18px;
    font-weight: 400;
    text-align: left;
  }
  .notes {
    padding: 8px 18px;
  }
  .trouble {
    margin-bottom: 14px;
    border-radius: 8px;
    padding: 8px 14px;
    background: var(--attention-soft);
    color: var(--attention);
  }
</style>
