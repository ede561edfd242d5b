<script lang="ts">
  import { destination, presetName, type Status } from '../destinations/words'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import type { Latest } from '../manage/request.svelte'
  import { audience } from '../route.svelte'
  import { who } from '../who.svelte'
  import { stateOfDestination } from './state'

  /** The destinations of an audience, apart from its messages. One for all audiences gets none of `entities`. */
  let { key, entities, all }: { key: string; entities: boolean; all: Latest<Status[]> } = $props()

  const own = $derived(all.value?.filter((d) => (d.audience ? [d.audience, d.follows].includes(key) : !entities)))
  const campaign = $derived(own?.some((d) => d.channel))
</script>

<section class="card panel" aria-label="Destinations">
  <div class="heading">
    <h2>Destinations</h2>
    <div class="actions">
      {#if who.editor}<a class="button small" href="#/launch/{key}">Launch a campaign</a>{/if}
      {#if who.admin}<a class="button small" href="#/destinations?new&audience={key}">Send to a destination</a>{/if}
    </div>
  </div>
  {#if all.error && live.lost === undefined}<p class="warning" role="status">{all.error}</p>{/if}
  {#if own}
    {#each own.filter((d) => !d.channel || d.follows === key) as d (d.name)}
      {@const { tone, label } = stateOfDestination(d)}
      <p class="heading">
        <span>
          {#if d.follows && d.audience}
            <a href={audience(d.audience)}><b>{live.nameOf(d.audience)}</b></a>
            <span class="quiet">campaign on {d.channel}</span>
          {:else}
            <a href={destination(d.name)}><b>{d.name}</b></a>
            <span class="quiet">{presetName(d.to)}, {d.mode ?? 'mirror'}</span>
          {/if}
        </span>
        <span class="tag {tone}">{label}</span>
      </p>
    {:else}
      <p class="quiet">No {campaign ? 'other ' : ''}destination gets this audience.</p>
    {/each}
  {:else if !all.error}
    <Loading />
  {/if}
</section>
