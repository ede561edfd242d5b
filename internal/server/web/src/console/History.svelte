<script lang="ts">
  import type { Schemas } from './api'
  import { keepAsking, question } from './ask'
  import Chart from './Chart.svelte'
  import HistoryChart from './HistoryChart.svelte'
  import { live } from './live.svelte'
  import Loading from './Loading.svelte'
  import { number, roughly } from './words'

  /** An audience's size, entries and exits over a range of up to 90 days. */
  let { key }: { key: string } = $props()

  const ranges = [
    { days: 0, label: 'Hour' },
    { days: 1, label: 'Day' },
    { days: 7, label: '7 days' },
    { days: 90, label: '90 days' },
  ]
  const refresh = 2000

  let days = $state(0)
  let recent = $state.raw<Schemas['Sizes']>()
  let history = $state.raw<Schemas['SizesHistory']>()
  let trouble = $state('')

  const row = $derived(live.row(key))
  const curve = $derived(recent?.audiences[key])
  const sum = (all: number[]) => all.reduce((a, b) => a + b, 0)
  const total = $derived(
    curve ? { entered: sum(curve.entered), exited: sum(curve.exited), timed: sum(curve.timed) } : history?.total,
  )
  const period = $derived.by(() => {
    if (recent && curve) return `over the last ${roughly(recent.at.at(-1)! - recent.at[0]!)}`
    return history ? `by ${history.step < 86_400_000 ? 'hour' : 'day (UTC)'}` : ''
  })

  $effect(() => {
    const range = days
    recent = history = undefined
    return keepAsking(refresh, async (signal) => {
      try {
        if (range) history = await question('size-history', { audience: key, days: range }, signal)
        else recent = await question('sizes', { audience: key }, signal)
        trouble = ''
      } catch (error) {
        if (!signal.aborted) trouble = (error as Error).message
      }
    })
  })
</script>

<section class="card" aria-label="Size history">
  <header>
    <h2>
      Members {period}
      {#if total}
        <span class="quiet">
          {number(total.entered)} entered, {number(total.exited)} exited{total.timed
            ? `, ${number(total.timed)} of them by timer`
            : ''}
        </span>
      {/if}
    </h2>
    <div role="group" aria-label="Range">
      {#each ranges as range (range.days)}
        <button aria-pressed={days === range.days} onclick={() => (days = range.days)}>{range.label}</button>
      {/each}
    </div>
  </header>
  <div class="plot">
    {#if recent && curve}
      <Chart at={recent.at} lines={[{ values: curve.size, draft: row?.status === 'shadow', words: 'now' }]} />
    {:else if history}
      <HistoryChart {history} />
    {:else if recent}
      <p class="quiet">No sample yet. Sizes are sampled about once per minute; the longer ranges are up to date.</p>
    {:else if !trouble}
      <Loading />
    {/if}
  </div>
  {#if history?.partial}<p class="note">
      Incomplete: the history records a limited number of audiences, and that limit was reached.
    </p>{/if}
  {#if trouble && live.lost === undefined}<p class="note">{trouble}</p>{/if}
</section>

<style>
  section {
    padding: 10px 18px;
  }
  header {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 6px 12px;
    margin-bottom: 6px;
  }
  h2 {
    flex: 1 1 240px;
    font-size: 13px;
    font-weight: 620;
  }
  h2 span {
    margin-left: 6px;
    font-weight: 400;
  }
  button {
    border: 0;
    border-radius: 6px;
    padding: 4px 8px;
    background: none;
    color: var(--ink-2);
  }
  button[aria-pressed='true'] {
    background: var(--sunk);
    color: var(--ink);
    font-weight: 620;
  }
  .plot {
    min-height: 190px;
  }
  .note {
    color: var(--attention);
  }
</style>
