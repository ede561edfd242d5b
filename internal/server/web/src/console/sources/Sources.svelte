<script lang="ts">
  import type { Schemas } from '../api'
  import Loading from '../Loading.svelte'
  import '../manage/manage.css'
  import { getResource } from '../manage/resource'
  import { rest } from '../rest'
  import { route } from '../route.svelte'
  import { who } from '../who.svelte'
  import Editor from './Editor.svelte'
  import { listModels } from './models'
  import Statuses from './Statuses.svelte'

  const name = route.of
  const editing = $derived(who.admin && route.query.has(name ? 'edit' : 'new'))

  const load = () =>
    Promise.all([
      rest<{ sources: Schemas['SyncsSource'][] }>('GET', 'sync-sources'),
      name ? getResource('sync', name) : undefined,
      listModels(),
    ])
</script>

<div class="manage">
  {#if editing}
    {#await load()}
      <Loading />
    {:then [{ sources }, stored, models]}
      <Editor known={sources} {stored} {models} />
    {:catch error}
      <p class="warning" role="status">{error.message}</p>
    {/await}
  {:else}
    <Statuses {name} />
  {/if}
</div>
