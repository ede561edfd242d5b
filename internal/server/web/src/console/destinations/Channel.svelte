<script lang="ts">
  import Loading from '../Loading.svelte'
  import Definition from '../manage/Definition.svelte'
  import '../manage/manage.css'
  import NeedsAdmin from '../manage/NeedsAdmin.svelte'
  import { getResource } from '../manage/resource'
  import { route } from '../route.svelte'
  import { listDeclared } from '../rule/entities'
  import { who } from '../who.svelte'
  import ChannelEditor from './ChannelEditor.svelte'
  import ChannelPause from './ChannelPause.svelte'

  const name = route.of
</script>

<div class="manage">
  <h1>{name ? `Channel ${name}` : 'Connect a channel'}</h1>
  {#if name}<ChannelPause {name} />{/if}
  {#if who.admin}
    {#await Promise.all( [name ? getResource('channel', name) : undefined, listDeclared<{ consent: string }>('consent')] )}
      <Loading />
    {:then [stored, declared]}
      <ChannelEditor {stored} consents={[...declared.map((d) => d.consent), 'none']} />
    {:catch error}
      <p class="warning" role="status">{error.message}</p>
    {/await}
  {:else if name}
    <Definition kind="channel" {name} />
  {/if}
  <NeedsAdmin to="connect, change or pause a channel" />
</div>
