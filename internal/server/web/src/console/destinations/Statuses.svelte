<script lang="ts">
  import { campaignKeys, listDestinations, stateOfDestination } from '../campaign/state'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import NeedsAdmin from '../manage/NeedsAdmin.svelte'
  import { Polled } from '../manage/request.svelte'
  import Table from '../manage/Table.svelte'
  import { audience } from '../route.svelte'
  import { who } from '../who.svelte'
  import { count, number, span } from '../words'
  import Channels from './Channels.svelte'
  import Consumers from './Consumers.svelte'
  import Detail from './Detail.svelte'
  import { destination, presetName } from './words'

  /** All destinations, or the one that is named. */
  let { name }: { name: string } = $props()

  const all = new Polled(2000, listDestinations)
  const named = $derived(all.value?.find((s) => s.name === name))
  const listed = $derived(all.value?.filter((s) => !s.channel || !s.audience) ?? [])
  const figures = ['Delivered', 'Pending', 'Lag', 'Dead letters']
</script>

{#if all.error}<p class="warning" role="status">{all.error}</p>{/if}
{#if named}
  <Detail status={named} refresh={() => all.refresh()} />
{:else if name}
  <h1>{name}</h1>
  {#if all.value}<p>
      There is no such destination. <a href="#/destinations">All destinations</a>
    </p>{:else if !all.error}<Loading />{/if}
{:else}
  <div class="heading">
    <h1>Destinations</h1>
    {#if who.admin}<a class="button main" href="#/destinations?new">New destination</a>{/if}
  </div>
  {#if listed.length}
    <Table label="Destinations" columns={['Name', 'State', 'Audience', 'Sends to', ...figures]} right={figures}>
      {#each listed as s (s.name)}
        {@const { tone, label } = stateOfDestination(s)}
        <tr>
          <th scope="row"><a href={destination(s.name)}>{s.name}</a></th>
          <td><span class="tag {tone}">{label}</span></td>
          <td>
            {#if s.audience}<a href={audience(s.audience)}>{live.nameOf(s.audience)}</a>{:else}All{/if}
          </td>
          <td>{presetName(s.to)} <span class="quiet">{s.channel ?? s.mode}</span></td>
          <td class="right">{number(s.delivered)}</td>
          <td class="right">{s.noConsumer ? 'Unknown' : number(s.pending)}</td>
          <td class="right">{s.noConsumer ? 'Unknown' : span(s.lagSeconds * 1000)}</td>
          <td class="right"><span class={s.deadLetters ? 'tag bad' : ''}>{number(s.deadLetters)}</span></td>
        </tr>
      {/each}
    </Table>
  {:else if all.value}
    <div class="card panel">
      <h2>No destinations yet</h2>
      <p class="quiet">
        A destination sends an audience's entries and exits to your own endpoint, Segment, Braze, Klaviyo or Firebase
        Cloud Messaging.
      </p>
    </div>
  {:else if !all.error}
    <Loading />
  {/if}
  {#if campaignKeys.size}
    <p class="quiet">Not shown: the messages of <a href="#/campaigns">{count(campaignKeys.size, 'campaign')}</a>.</p>
  {/if}
  <NeedsAdmin to="add a destination" />
  {#if who.admin}<Consumers />{/if}
  <Channels />
{/if}
