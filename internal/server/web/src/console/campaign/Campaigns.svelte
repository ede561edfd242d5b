<script lang="ts">
  import { destination, type Status } from '../destinations/words'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import '../manage/manage.css'
  import { Polled } from '../manage/request.svelte'
  import Table from '../manage/Table.svelte'
  import { audience } from '../route.svelte'
  import { number, when } from '../words'
  import { followListed, totalsOf } from './funnels.svelte'
  import { hasEnded, listDestinations, messagesByAudience, nextDate, stateOf } from './state'
  import StateTag from './StateTag.svelte'

  const figures = ['Messages', 'Converted'] as const
  /** A longer list has a filter. */
  const unfilteredMax = 10

  const destinations = new Polled(2000, listDestinations)
  let filter = $state('')

  const campaigns = $derived(messagesByAudience(destinations.value))
  const shown = $derived([...campaigns.keys()].filter(matches).sort(endedLast))
  const triggered = $derived(new Set(destinations.value?.filter((d) => d.mode === 'trigger').map((d) => d.audience)))
  const withoutChannel = $derived((live.rows ?? []).filter(({ key }) => triggered.has(key) && !campaigns.has(key)))
  const funnels = followListed(() => shown, 2000)

  const channelsOf = (messages: Status[]): string => [...new Set(messages.map((m) => m.channel))].join(', ')

  function endedLast(a: string, b: string): number {
    return Number(hasEnded(a)) - Number(hasEnded(b)) || live.nameOf(a).localeCompare(live.nameOf(b))
  }

  function matches(key: string): boolean {
    const messages = campaigns.get(key)!
    const words = [key, live.nameOf(key), stateOf(messages).label, channelsOf(messages)]
    return words.some((word) => word.toLowerCase().includes(filter.trim().toLowerCase()))
  }
</script>

<div class="manage">
  <div class="heading">
    <h1>Campaigns</h1>
    <a class="button main" href="#/launch">Launch a campaign</a>
  </div>
  {#if destinations.error}<p class="warning trouble" role="status">{destinations.error}</p>{/if}
  {#if campaigns.size > unfilteredMax || filter}
    {@const label = 'Filter by name, state or channel'}
    <input type="search" bind:value={filter} placeholder={label} aria-label={label} aria-keyshortcuts="f" />
  {/if}
  {#if shown.length}
    <Table label="Campaigns" columns={['Campaign', ...figures]} right={[...figures]}>
      {#each shown as key (key)}
        {@const messages = campaigns.get(key)!}
        {@const read = funnels.get(key)}
        <tr data-campaign={key}>
          <th scope="row">
            <a href={audience(key)}>{live.nameOf(key)}</a>
            <div class="actions quiet">
              <StateTag of={stateOf(messages)} />
              {[channelsOf(messages), nextDate(key)].filter(Boolean).join(' · ')}
              {#each messages as { name, pending, deadLetters } (name)}
                {#if pending}<a class="tag" href={destination(name)}>{number(pending)} pending</a>{/if}
                {#if deadLetters}<a class="tag bad" href={destination(name)}>{number(deadLetters)} failed</a>{/if}
              {/each}
            </div>
          </th>
          {#each figures as figure (figure)}
            {#if read?.report}
              {@const total = totalsOf(read.report)[figure]}
              <td class="right" title="As of {when(Date.parse(read.report.to))}">
                {#if total === undefined}<span class="quiet">no goal</span>{:else}<b>{number(total)}</b>{/if}
              </td>
            {:else if read}
              <td class="right quiet" title="Open the campaign to see why">unknown</td>
            {:else}
              <td class="right quiet" aria-busy="true">counting</td>
            {/if}
          {/each}
        </tr>
      {/each}
    </Table>
    <p class="quiet">
      A message counts once the other tool has accepted it. Converted counts the recipients who reached the goal.
    </p>
  {:else if campaigns.size}
    <p class="quiet">No campaigns match “{filter.trim()}”.</p>
  {:else if destinations.value}
    <div class="card panel">
      <h2>No campaigns yet</h2>
      <p class="quiet">A campaign sends a message on a channel, such as email, when a person matches its rule.</p>
    </div>
  {:else if !destinations.error}
    <Loading />
  {/if}
  {#if withoutChannel.length}
    <p class="quiet">
      These audiences send messages without a channel:
      {#each withoutChannel as { key, name }, i (key)}{i ? ', ' : ''}<a href={audience(key)}>{name}</a>{/each}.
    </p>
  {/if}
</div>

<style>
  .manage th {
    padding-block: 10px;
    overflow-wrap: anywhere;
    white-space: normal;
  }
  th .actions {
    margin-top: 4px;
    font-weight: 400;
  }
  td {
    width: 12%;
  }
  .manage td b {
    font-size: 20px;
    font-weight: 560;
  }
</style>
