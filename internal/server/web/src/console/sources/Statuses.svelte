<script lang="ts">
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import NeedsAdmin from '../manage/NeedsAdmin.svelte'
  import { Polled } from '../manage/request.svelte'
  import Table from '../manage/Table.svelte'
  import { listAll } from '../rest'
  import { who } from '../who.svelte'
  import { number, roughly } from '../words'
  import Detail from './Detail.svelte'
  import Models from './Models.svelte'
  import { schedule, source, states, type Status } from './words'

  /** All syncs, or the one that is named. */
  let { name }: { name: string } = $props()

  const all = new Polled(2000, (signal) => listAll<Status>('syncs', 'syncs', signal))
  const named = $derived(all.value?.find((s) => s.name === name))
  const figures = ['Last success', 'Updated', 'Bad rows']
</script>

{#if all.error}<p class="warning" role="status">{all.error}</p>{:else if !all.value}<Loading />{/if}
{#if named}
  <Detail status={named} refresh={() => all.refresh()} />
{:else if name}
  <h1>{name}</h1>
  {#if all.value}<p>There is no such source. <a href="#/sources">All sources</a></p>{/if}
{:else}
  <div class="heading">
    <h1>Sources</h1>
    {#if who.admin}<a class="button main" href="#/sources?new">New source</a>{/if}
  </div>
  {#if all.value?.length}
    <Table label="Sources" columns={['Name', 'State', 'Reads', 'Schedule', ...figures]} right={figures}>
      {#each all.value as s (s.name)}
        <tr>
          <th scope="row"><a href={source(s.name)}>{s.name}</a></th>
          <td>
            <span class="tag {states[s.state].tone}">{states[s.state].label}</span>
            {#if s.lastRun?.warning}<span class="tag slow">Warning</span>{/if}
          </td>
          <td class="wraps">{s.source}{s.model ? `, into the model ${s.model}` : ''}</td>
          <td>{schedule(s.every)}</td>
          <td class="right">{s.lastSuccess ? `${roughly(live.now - Date.parse(s.lastSuccess))} ago` : 'Never'}</td>
          <td class="right">{s.lastRun ? number(s.lastRun.updated) : '–'}</td>
          <td class="right">{s.lastRun ? number(s.lastRun.bad) : '–'}</td>
        </tr>
      {/each}
    </Table>
  {:else if all.value}
    <div class="card panel">
      <h2>No sources yet</h2>
      <p class="quiet">
        A source copies the columns of a database table or a file into users' traits, or into a model such as your
        products, on a schedule. Events need a
        <a href="#/settings/keys">write key</a> instead.
      </p>
    </div>
  {/if}
  <Models />
  <NeedsAdmin to="add a source" />
{/if}
