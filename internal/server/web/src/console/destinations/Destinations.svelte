<script lang="ts">
  import MessageEditor from '../campaign/MessageEditor.svelte'
  import Loading from '../Loading.svelte'
  import '../manage/manage.css'
  import { getResource } from '../manage/resource'
  import { route } from '../route.svelte'
  import { who } from '../who.svelte'
  import Editor from './Editor.svelte'
  import Statuses from './Statuses.svelte'

  const name = route.of
</script>

<div class="manage">
  {#if who.admin && !name && route.query.has('new')}
    <Editor />
  {:else if who.editor && name && route.query.has('edit')}
    {#await getResource('destination', name)}
      <Loading />
    {:then stored}
      {#if stored.spec.channel}<MessageEditor {stored} />{:else if who.admin}<Editor {stored} />{:else}<Statuses
          {name}
        />{/if}
    {:catch error}
      <p class="warning" role="status">{error.message}</p>
    {/await}
  {:else}
    <Statuses {name} />
  {/if}
</div>
