<script lang="ts">
  import { ask } from '../ask'
  import { listChannels } from '../destinations/channel'
  import Channels from '../destinations/Channels.svelte'
  import type { Status } from '../destinations/words'
  import Loading from '../Loading.svelte'
  import '../manage/manage.css'
  import { listAll } from '../rest'
  import { catalog } from '../rule/catalog.svelte'
  import { type Entity, listDeclared } from '../rule/entities'
  import type { Recipe } from '../rule/recipes'
  import { who } from '../who.svelte'
  import LaunchForm from './LaunchForm.svelte'

  const load = () =>
    Promise.all([
      listChannels(),
      ask<Recipe[]>('console/recipes'),
      listDeclared<Entity>('entity'),
      listAll<Status>('destinations', 'destinations'),
      catalog.look(AbortSignal.timeout(10_000)).catch(() => {}), // recipes then keep their own event names
    ])
</script>

<div class="manage">
  <h1>Launch a campaign</h1>
  {#await load()}
    <Loading />
  {:then [channels, recipes, entities, destinations]}
    {#if !channels.length}
      <Channels />
    {:else if who.editor}
      <LaunchForm {channels} {recipes} {entities} {destinations} />
    {:else}
      <p class="quiet">Only an editor can launch a campaign.</p>
    {/if}
  {:catch error}
    <p class="warning" role="status">{error.message}</p>
  {/await}
</div>
