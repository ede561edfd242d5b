<script lang="ts">
  import { untrack } from 'svelte'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { Latest } from '../manage/request.svelte'
  import Table from '../manage/Table.svelte'
  import { values } from '../rule/catalog.svelte'
  import { number } from '../words'
  import { describeModel, type ModelDetail } from './models'
  import { lastLoad, percent, type Status, unmatchedShare, unmatchedText } from './words'

  /** The model that a sync loads. It is read again after each successful run. */
  let { status }: { status: Status } = $props()

  const detail = new Latest<ModelDetail>()
  const lastSuccess = $derived(status.lastSuccess)
  const figures = ['Rows with a value']

  $effect(() => {
    void lastSuccess
    untrack(() => detail.read(() => describeModel(status.model ?? '')))
  })
</script>

<section class="card panel" aria-label="Model">
  <h2>Model {status.model}</h2>
  {#if detail.error}
    <p class="warning" role="status">{detail.error}</p>
  {:else if detail.value}
    {@const { rows, ids, matches, loadedAt } = detail.value}
    <dl class="figures">
      <div>
        <dt>rows</dt>
        <dd class="figure" data-testid="model-rows">{number(rows)}</dd>
      </div>
      <div>
        <dt>last load that changed rows</dt>
        <dd class="figure">{lastLoad(detail.value, live.now)}</dd>
      </div>
      {#if ids.length && loadedAt}
        <div>
          <dt>of recent events with an ID find no row</dt>
          <dd class="figure" data-testid="unmatched">{unmatchedShare(matches)}</dd>
        </div>
      {/if}
    </dl>
    {#if !ids.length}
      <p class="quiet">Events do not read it. A rule finds a user’s row by a trait with its ID.</p>
    {:else}
      <p class="quiet">
        Events name a row in {ids.join(', ')}.
        {#if !matches.length}No recent event has such a property.{/if}
      </p>
    {/if}
    {#each loadedAt ? matches.filter((match) => match.unmatched) : [] as match (match.path)}
      <p class="warning">{unmatchedText(match)}</p>
    {/each}
  {:else}
    <Loading />
  {/if}
</section>
{#if detail.value?.properties.length}
  <Table label="Columns" columns={['Column', 'Type', 'Values', ...figures]} right={figures}>
    {#each detail.value.properties as column (column.name)}
      <tr>
        <th scope="row">{column.name}</th>
        <td>{column.kind}</td>
        <td class="wraps">{values(column)}</td>
        <td class="right">{percent(column.share)}</td>
      </tr>
    {/each}
  </Table>
{/if}
