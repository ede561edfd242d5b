<script lang="ts">
  import Loading from '../Loading.svelte'
  import '../manage/manage.css'
  import { getResource } from '../manage/resource'
  import { editor, route } from '../route.svelte'
  import { who } from '../who.svelte'
  import Editor from './Editor.svelte'
  import Statuses from './Statuses.svelte'

  const name = route.of

  /** A campaign's message is edited beside its rule. */
  async function load() {
    const stored = await getResource('destination', name)
    if (stored.spec.channel && route.of === name) location.replace(editor(String(stored.spec.audience)))
    return stored
  }
</script>

<div class="manage">
  {#if who.admin && !name && route.query.has('new')}
    <Editor />
  {:else if who.editor && name && route.query.has('edit')}
    {#await load()}
      <Loading />
    {:then stored}
      {#if stored.spec.channel}
        <Loading />
      {:else if who.admin && stored.spec.to !== 'workers'}
        <Editor {stored} />
      {:else}
        <Statuses {name} />
      {/if}
    {:catch error}
      <p class="warning" role="status">{error.message}</p>
    {/await}
  {:else}
    <Statuses {name} />
  {/if}
</div>
