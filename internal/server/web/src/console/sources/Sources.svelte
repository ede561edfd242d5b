<script lang="ts">
  import type { Schemas } from '../api'
  import '../manage/manage.css'
  import { getResource } from '../manage/resource'
  import { rest } from '../rest'
  import { route } from '../route.svelte'
  import { who } from '../who.svelte'
  import Editor from './Editor.svelte'
  import Statuses from './Statuses.svelte'

  const name = route.of
  const editing = $derived(who.admin && route.query.has(name ? 'edit' : 'new'))

  const load = () =>
    Promise.all([
      rest<{ sources: Schemas['SyncsSource'][] }>('GET', 'sync-sources'),
      name ? getResource('sync', name) : undefined,
    ])
</script>

<div class="manage">
  {#if editing}
    {#await load() then [{ sources }, stored]}
      {#if sources.length}
        <Editor {sources} {stored} />
      {:else}
        <h1>No connections</h1>
        <div class="card panel">
          <p>The operator names the databases and folders that sources may read, on every node:</p>
          <pre>usher serve --sync-connection warehouse=DATABASE_URL --sync-directory exports=/srv/exports</pre>
          <p class="quiet">
            <code>DATABASE_URL</code> is an environment variable, so the console never sees a password.
          </p>
        </div>
      {/if}
    {:catch error}
      <p class="warning" role="status">{error.message}</p>
    {/await}
  {:else}
    <Statuses {name} />
  {/if}
</div>
