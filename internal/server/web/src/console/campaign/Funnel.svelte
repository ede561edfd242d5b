<script lang="ts">
  import type { Snippet } from 'svelte'
  import { skipReason } from '../destinations/words'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { count, number, when } from '../words'
  import type { Funnels } from './funnels.svelte'

  /** Everybody who entered, each in one row. `noun` names a member, such as user or account. Refresh mounts `children` again. */
  let { funnels, noun, children }: { funnels: Funnels; noun: string; children: Snippet } = $props()

  interface Row {
    label: string
    n: number
    tone?: 'good' | 'bad'
    why?: string
  }

  const ownerless = 'Or missing an owner, for example because it was created before the launch'

  let destination = $state('')
  let refreshes = $state(0)

  const report = $derived(funnels.value)
  const stages = $derived(report?.destinations.find((d) => d.destination === destination) ?? report?.overall)
  const time = (at: string) => when(Date.parse(at), live.now)
  const rows = $derived.by((): Row[] => {
    if (!report || !stages) return []
    const skips = Object.entries(stages.skipped).sort((a, b) => b[1] - a[1])
    const { quietHours = 0 } = stages
    const unless0 = (row: Row) => (row.n ? [row] : [])
    const heldOut = report.lift?.holdoutPercent ? [{ label: 'Held out', n: report.heldOut }] : []
    if (!report.destinations.length)
      return [...heldOut, { label: 'No destination', n: stages.earlier + stages.unrecorded }]
    return [
      ...heldOut,
      ...unless0({ label: 'Not sent', n: stages.earlier, why: 'Entered before the destination was added' }),
      ...skips.map(([reason, n]) => ({ label: 'Skipped', n, why: skipReason(reason) })),
      { label: 'Missing an address', n: stages.noAddress, why: noun === 'user' ? undefined : ownerless },
      ...unless0({
        label: 'Unknown',
        n: stages.unrecorded,
        why: 'The outcome is no longer kept, or was lost in a crash',
      }),
      { label: 'Failed', n: stages.failed, tone: 'bad' },
      ...unless0({ label: 'Pending', n: stages.pending - quietHours }),
      ...unless0({ label: 'Waiting', n: quietHours, why: 'Until the channel’s sending hours begin' }),
      {
        label: 'Delivered',
        n: stages.delivered,
        tone: 'good',
        why: stages.deliveries === stages.delivered ? '' : `${count(stages.deliveries, 'message')} in all`,
      },
    ]
  })
  const share = (n: number) => (100 * n) / Math.max(1, report?.entered ?? 0)
  const before = (i: number) => rows.slice(0, i).reduce((sum, row) => sum + row.n, 0)

  function refresh() {
    refreshes++
    void funnels.refresh()
  }
</script>

{#snippet line({ label, n, tone, why }: Row, offset: number, whole = false)}
  <tr class:whole>
    <th scope="row">
      {label}{#if why}<span class="quiet">{why}</span>{/if}
    </th>
    <td class="right">{number(n)}</td>
    <td class="bar" aria-hidden="true">
      {#if n}<i class={tone} style:width="{share(n)}%" style:margin-right="{100 - share(offset + n)}%"></i>{/if}
    </td>
  </tr>
{/snippet}

<section class="card" aria-label="Funnel">
  <div class="heading">
    <h2>Funnel</h2>
    <div class="actions">
      {#if report && report.destinations.length > 1}
        <select aria-label="Destination" bind:value={destination}>
          <option value="">Any {report.mode}</option>
          {#each report.destinations as d (d.destination)}<option>{d.destination}</option>{/each}
        </select>
      {/if}
      <button class="button small" aria-disabled={funnels.running} onclick={refresh}>Refresh</button>
    </div>
  </div>
  {#if funnels.error && live.lost === undefined}<p class="warning" role="status">{funnels.error}</p>{/if}
  {#key refreshes}{@render children()}{/key}
  {#if report && stages}
    <table>
      <tbody>
        {@render line({ label: 'Entered', n: report.entered }, 0, true)}
        {#each rows as row, i (i)}{@render line(row, before(i))}{/each}
        {#if report.lift?.goal && report.destinations.length}
          {@const row = { label: 'Converted', n: stages.converted, tone: 'good', why: 'Of those delivered' } as const}
          {@render line(row, report.entered - row.n, true)}
        {/if}
      </tbody>
    </table>
    <p class="quiet">
      {#if report.from}
        From {time(report.from)}, {report.lift?.started ? 'when the measurement began' : 'the oldest stored entry'}, to
        {time(report.to)}. Each {noun} counts once: if one message was skipped and another was delivered, that counts as delivered.
        Those who entered before this period count too, if they were still members at its start. Erased {noun}s are left
        out.
      {:else}
        No entry is stored as of {time(report.to)}.
      {/if}
      {#if stages.open}
        Still open: {count(stages.open, noun)}. Their message is sent if the missing address or consent arrives in time.
      {/if}
      {#if report.lift}Holdouts and conversions are as of {time(report.lift.asOf)}.{/if}
      {#if report.lift?.goal}
        Also converted so far: {number(report.convertedTreated - stages.converted)} without a delivery{report.lift
          .holdoutPercent
          ? `, and ${number(report.convertedHeldOut)} who were held out`
          : ''}.
      {/if}
    </p>
  {:else if !funnels.error}
    <Loading what="Counting everybody who entered" />
  {/if}
</section>

<style>
  .heading,
  p {
    padding: 10px 18px;
  }
  section .warning {
    margin: 0 18px 10px;
  }
  section .actions {
    flex-wrap: nowrap;
  }
  section tbody th {
    width: 42%;
    font-weight: 400;
    white-space: normal;
  }
  section tr:not(.whole) th:first-child {
    padding-left: 32px;
  }
  section .whole :is(th, td) {
    font-weight: 620;
  }
  th span {
    display: block;
    font-size: 12px;
    font-weight: 400;
  }
  .right {
    width: 1%;
  }
  i {
    display: block;
    min-width: 2px;
    height: 12px;
    margin-left: auto;
    border-radius: 2px;
    background: var(--edge);
  }
  .good {
    background: var(--in-fill);
  }
  .bad {
    background: var(--error);
  }
  @media (max-width: 699px) {
    section tbody th {
      width: 58%;
    }
  }
</style>
