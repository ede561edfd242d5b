<script lang="ts">
  import { destination, presetName, states, type Status } from '../destinations/words'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { Polled } from '../manage/request.svelte'
  import { listAll } from '../rest'
  import { who } from '../who.svelte'

  /** The destinations of an audience. One for all audiences gets none of `entities`. */
  let { key, entities }: { key: string; entities: boolean } = $props()

  const all = new Polled(5000, (signal) => listAll<Status>('destinations', 'destinations', signal))
  const own = $derived(all.value?.filter((d) => (d.audience ? d.audience === key : !entities)))
</script>

<section class="card panel" aria-label="Destinations">
  <div class="heading">
    <h2>Destinations</h2>
    {#if who.admin}<a class="button small" href="#/destinations?new&audience={key}">Send to a destination</a>{/if}
  </div>
  {#if all.error && live.lost === undefined}<p class="warning" role="status">{all.error}</p>{/if}
  {#if own}
    {#each own as d (d.name)}
      <p class="heading">
        <span>
          <a href={destination(d.name)}><b>{d.name}</b></a>
          <span class="quiet">{presetName(d.to)}, {d.mode ?? 'mirror'}</span>
        </span>
        <span class="tag {states[d.state].tone}">{states[d.state].label}</span>
      </p>
    {:else}
      <p class="quiet">No destination gets this audience.{who.admin ? '' : ' An administrator can add one.'}</p>
    {/each}
  {:else if !all.error}
    <Loading />
  {/if}
</section>
