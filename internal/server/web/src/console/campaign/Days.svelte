<script lang="ts">
  import type { Schemas } from '../api'
  import Loading from '../Loading.svelte'
  import { count, number } from '../words'
  import { type Funnels, totalsOf } from './funnels.svelte'

  /** A campaign's messages and conversions by day. `noun` names a member, such as user or account. */
  let { funnels, noun }: { funnels: Funnels; noun: string } = $props()

  type Day = Schemas['FunnelDay']

  /** The days that are shown at first. */
  const recentMax = 7
  const dates = new Intl.DateTimeFormat('en-GB', { weekday: 'short', day: 'numeric', month: 'short', timeZone: 'UTC' })

  let expanded = $state(false)

  const report = $derived(funnels.value)
  const days = $derived([...(report?.days ?? [])].reverse())
  const shown = $derived(expanded ? days : days.slice(0, recentMax))
  const most = $derived(Math.max(1, ...shown.map((day) => day.deliveries)))
  const hasGoal = $derived(!!report?.lift?.goal)
  const lastIncomplete = $derived(days.find((day) => day.unrecorded))

  const dateOf = (text: string): string => dates.format(Date.parse(text))
  /** Returns the part of a total that precedes the shown days. */
  const earlier = (figure: 'deliveries' | 'converted'): number =>
    shown.reduce((rest, day) => rest - day[figure], report?.overall[figure] ?? 0)
</script>

{#snippet row(label: string, deliveries: number, converted: number, day?: Day)}
  <tr>
    <th scope="row">{label}</th>
    <td class="right">{day?.unrecorded ? '≥ ' : ''}{number(deliveries)}</td>
    {#if hasGoal}<td class="right">{number(converted)}</td>{/if}
    <td class="bar" aria-hidden="true">
      {#if day?.deliveries}
        <i style:width="{(100 * deliveries) / most}%">
          {#if converted}<i style:width="{(100 * converted) / deliveries}%"></i>{/if}
        </i>
      {/if}
    </td>
  </tr>
{/snippet}

<section class="card" aria-label="Results by day">
  <h2>{hasGoal ? 'Messages and conversions' : 'Messages'} by day</h2>
  {#if report}
    <dl class="figures">
      {#each Object.entries(totalsOf(report)) as [label, total] (label)}
        {#if total !== undefined}
          <div>
            <dt>{label}</dt>
            <dd>{number(total)}</dd>
          </div>
        {/if}
      {/each}
    </dl>
    <table>
      <thead>
        <tr>
          <th scope="col">Day (UTC)</th>
          <th scope="col" class="right">Messages</th>
          {#if hasGoal}<th scope="col" class="right">Converted</th>{/if}
          <td aria-hidden="true"></td>
        </tr>
      </thead>
      <tbody>
        {#each shown as day (day.date)}{@render row(dateOf(day.date), day.deliveries, day.converted, day)}{/each}
        {#if earlier('deliveries')}{@render row('Earlier', earlier('deliveries'), earlier('converted'))}{/if}
      </tbody>
    </table>
    {#if days.length > recentMax}
      <p>
        <button class="button small" onclick={() => (expanded = !expanded)}>
          Show {expanded ? recentMax : days.length} days
        </button>
      </p>
    {/if}
    {#if lastIncomplete}
      <p>Up to {dateOf(lastIncomplete.date)}, more may have been sent: some outcomes are lost or no longer kept.</p>
    {:else if report.overall.unrecorded}
      <p>More may have been sent: the records of {count(report.overall.unrecorded, noun)} are no longer kept.</p>
    {/if}
    <p class="quiet">
      A message counts when the other tool accepts it{report.destinations.length > 1 ? ', for every trigger' : ''}.
      {#if hasGoal}A conversion counts on the day of the {noun}’s first message, so recent days can still rise.{/if}
      {#if report.from}
        Counting starts on {dateOf(report.from)}, with the
        {report.lift?.started ? 'current measurement' : 'oldest stored entry'}. Erased and expired {noun}s are not
        counted.
      {/if}
    </p>
  {:else if funnels.error}
    <p class="quiet">These figures come from the funnel, which is unavailable.</p>
  {:else}
    <Loading what="Counting the messages" />
  {/if}
</section>

<style>
  section {
    padding-block: 8px 4px;
  }
  h2,
  dl,
  p {
    padding: 6px 18px;
  }
  section tbody th {
    font-weight: 400;
  }
  .bar {
    width: 70%;
  }
  i {
    display: block;
    min-width: 2px;
    height: 12px;
    overflow: hidden;
    border-radius: 2px;
    background: var(--edge);
  }
  i i {
    border-radius: 0;
    background: var(--in-fill);
  }
</style>
