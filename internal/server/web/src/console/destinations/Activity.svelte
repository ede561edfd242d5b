<script lang="ts">
  import type { Snippet } from 'svelte'
  import type { Schemas } from '../api'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { Polled } from '../manage/request.svelte'
  import Table from '../manage/Table.svelte'
  import { rest } from '../rest'
  import { person } from '../route.svelte'
  import { number, short, span, when } from '../words'
  import { outcomes, reasonOf } from './words'

  /** A destination's outcomes over time, and its latest ones. `children` go between the two. */
  let { name, children }: { name: string; children: Snippet } = $props()

  type Period = Schemas['DestinationPeriod']

  const kinds = ['delivered', 'skipped', 'failed'] as const
  const periodsMin = 30 // a young destination does not fill the width

  const activity = new Polled(5000, (signal) =>
    rest<Schemas['DestinationActivity']>('GET', `destinations/${name}/activity`, undefined, signal),
  )
  const periods = $derived(activity.value?.periods ?? [])
  const most = $derived(Math.max(0, ...periods.map((p) => p.delivered + p.skipped + p.failed)))
  const total = (kind: (typeof kinds)[number]) => periods.reduce((n, p) => n + p[kind], 0)
  const totals = $derived(kinds.map((kind) => `${number(total(kind))} ${kind}`))
  const step = (ms: number) => span(ms).replace(/ 0 \w+$/, '')
  const title = (p: Period) => `${when(p.at, live.now)}: ${kinds.map((k) => `${number(p[k])} ${k}`).join(', ')}`
</script>

<section class="card panel" aria-label="Outcomes over time">
  <div class="heading">
    <h2>Outcomes over time</h2>
    {#if most}
      <p class="actions quiet">
        {#each kinds as kind, i (kind)}<span class="key"><i class={kind}></i>{totals[i]}</span>{/each}
      </p>
    {/if}
  </div>
  {#if activity.error}<p class="quiet" role="status">{activity.error}</p>{/if}
  {#if activity.value && most}
    <div
      class="chart"
      style:grid-template-columns="repeat({Math.max(periodsMin, periods.length)}, minmax(0, 1fr))"
      role="img"
      aria-label={totals.join(', ')}
    >
      {#each periods as p (p.at)}
        <div title={title(p)}>
          {#each kinds as kind (kind)}
            {#if p[kind]}<i class={kind} style:height="{(100 * p[kind]) / most}%"></i>{/if}
          {/each}
        </div>
      {/each}
    </div>
    <p class="quiet">
      Since {when(periods[0]!.at, live.now)}, a bar for each {step(activity.value.step)}. The tallest is {number(most)}.
      {#if activity.value.partial}Earlier outcomes are left out.{/if}
    </p>
  {:else if activity.value}
    <p class="quiet">Nothing has been delivered or skipped, and nothing has failed for good.</p>
  {:else if !activity.error}
    <Loading />
  {/if}
</section>
{@render children()}
{#if activity.value?.recent.length}
  <Table label="Recent deliveries" columns={['Recent deliveries', 'Outcome', 'Transition', 'Time', 'Reason']}>
    {#each activity.value.recent as d, i (i)}
      {@const [label, tone] = outcomes[d.outcome]}
      <tr>
        <td><a href={person(d.key, d.audience, Date.parse(d.at))} title={d.key}><b>{short(d.key, 40)}</b></a></td>
        <td><span class="tag {tone}">{label}</span></td>
        <td>{d.type === 'entered' ? 'Entered' : 'Exited'} {live.nameOf(d.audience)}</td>
        <td><time>{when(Date.parse(d.settledAt ?? d.at), live.now)}</time></td>
        <td class="wraps">{reasonOf(d)}</td>
      </tr>
    {/each}
  </Table>
{/if}

<style>
  .chart {
    display: grid;
    height: 120px;
    border-bottom: 1px solid var(--line);
  }
  .chart div {
    display: flex;
    flex-direction: column-reverse;
    padding: 0 8%;
  }
  .chart div:hover {
    background: var(--sunk);
  }
  .chart i {
    min-height: 1px;
  }
  .key i {
    display: inline-block;
    width: 9px;
    height: 9px;
    margin: 0 5px 0 6px;
    border-radius: 2px;
  }
  .delivered {
    background: var(--in-fill);
  }
  .skipped {
    background: var(--edge);
  }
  .failed {
    background: var(--error);
  }
</style>
