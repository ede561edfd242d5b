<script lang="ts">
  import { onMount, untrack } from 'svelte'
  import { live } from '../live.svelte'
  import '../manage/manage.css'
  import { Polled } from '../manage/request.svelte'
  import Members from '../members/Members.svelte'
  import { audience } from '../route.svelte'
  import Builder from '../rule/Builder.svelte'
  import { who } from '../who.svelte'
  import Meaning from './Meaning.svelte'
  import { messageDrafts, MessageDrafts } from './messages.svelte'
  import Pause from './Pause.svelte'
  import { listDestinations, messagesByAudience, stateOf } from './state'
  import StateTag from './StateTag.svelte'

  /** An audience in editing mode, above its members. A campaign also has its state and its messages here. */
  let { key }: { key: string } = $props()

  let trouble = $state('')
  const drafts = untrack(() => messageDrafts.get(key)) ?? new MessageDrafts()
  const messages = new Polled(5000, async (signal) => {
    const found = key ? (messagesByAudience(await listDestinations(signal)).get(key) ?? []) : []
    await drafts.load(found.map((m) => m.name))
    return found
  })

  onMount(() => void messageDrafts.set(key, drafts))
</script>

{#if key}
  <div class="manage top">
    <div class="heading">
      <a class="quiet" href={audience(key)}><span aria-hidden="true">‹</span> Stop editing</a>
      {#if messages.value?.length}
        <div class="actions">
          <StateTag of={stateOf(messages.value)} />
          {#if who.editor}<Pause messages={messages.value} refresh={() => messages.refresh()} />{/if}
        </div>
      {/if}
    </div>
    {#if messages.value?.length}<Meaning messages={messages.value} />{/if}
    {#if messages.error && live.lost === undefined}
      <p class="quiet">Its messages and their state are unavailable: {messages.error}</p>
    {/if}
  </div>
{/if}
<Builder {key} {trouble} messages={drafts}><Members {key} bind:trouble /></Builder>

<style>
  div.top {
    gap: 8px;
    margin-bottom: 6px;
  }
</style>
