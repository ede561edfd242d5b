<script lang="ts">
  import { listChannels, listChannelStatuses } from '../destinations/channel'
  import Channels from '../destinations/Channels.svelte'
  import type { Status } from '../destinations/words'
  import Loading from '../Loading.svelte'
  import '../manage/manage.css'
  import { listAll } from '../rest'
  import { catalog } from '../rule/catalog.svelte'
  import { type Entity, listDeclared } from '../rule/entities'
  import { who } from '../who.svelte'
  import LaunchForm from './LaunchForm.svelte'
  import { sampledTraits } from './recipient.svelte'
  import type { Cap } from './schedule'

  const load = () =>
    Promise.all([
      listChannels(),
      listChannelStatuses(),
      listDeclared<Cap>('cap'),
      listDeclared<Entity>('entity'),
      listAll<Status>('destinations', 'destinations'),
      sampledTraits(AbortSignal.timeout(10_000)).catch(() => []), // the recent ones remain
      catalog.lookFurther(AbortSignal.timeout(10_000)).catch(() => {}), // the user then chooses the events
      catalog.readModels(AbortSignal.timeout(10_000)),
    ])
</script>

<div class="manage">
  <h1>Launch a campaign</h1>
  {#await load()}
    <Loading />
  {:then [channels, statuses, caps, entities, destinations, storedTraits]}
    {#if !channels.length}
      <Channels />
    {:else if who.editor}
      {@const paused = statuses.filter((s) => s.paused).map((s) => s.name)}
      <LaunchForm {channels} {paused} {caps} {entities} {destinations} {storedTraits} />
    {:else}
      <p class="quiet">Only an editor can launch a campaign.</p>
    {/if}
  {:catch error}
    <p class="warning" role="status">{error.message}</p>
  {/await}
</div>
