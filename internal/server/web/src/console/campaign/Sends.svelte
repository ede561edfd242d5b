<script lang="ts">
  import { type Channel, getChannel } from '../destinations/channel'
  import { formOf, type Row, transitionChoices } from '../destinations/form'
  import Terms from '../destinations/Terms.svelte'
  import Test from '../destinations/Test.svelte'
  import { destination, type Status } from '../destinations/words'
  import Loading from '../Loading.svelte'
  import { readFields } from '../manage/document'
  import { Polled } from '../manage/request.svelte'
  import { getResource } from '../manage/resource'
  import { who } from '../who.svelte'
  import { count } from '../words'
  import Schedule from './Schedule.svelte'
  import { stateOf } from './state'
  import StateTag from './StateTag.svelte'

  /** A stored message: when it is sent, its channel and its fields. One of `several` shows its name and its own state. */
  let { status, yaml, several }: { status: Status; yaml: string; several: boolean } = $props()

  const read = new Polled(10_000, async (): Promise<{ channel: Channel; rows: Row[] }> => {
    const [channel, stored] = await Promise.all([getChannel(status.channel!), getResource('destination', status.name)])
    return { channel, rows: formOf(readFields(stored.text)).map }
  })
  const title = $derived(several ? `Message ${status.name}` : 'Message')
  let testing = $state(false)

  /** Returns a source's label in the editor's menu. */
  function labelOf(source: string): string {
    const choice = transitionChoices.find(([formula]) => formula === source)
    return choice?.[1] ?? source.replace(/^data\.\?/, 'Carried: ').replace(/^user\.\?/, 'Recipient: ')
  }
</script>

<section class="card panel" aria-label={title}>
  <div class="heading">
    <h2>
      {title}
      {#if several}<StateTag of={stateOf([status])} />{/if}
    </h2>
    <div class="actions">
      {#if who.editor}<button class="button small" onclick={() => (testing = true)}>Send a test</button>{/if}
      <a class="button small" href={destination(status.name)}>Delivery log</a>
    </div>
  </div>
  {#if read.value}
    <Schedule {yaml} channel={read.value.channel} brief />
    <p><a href="#/channels/{status.channel}"><b>{status.channel}</b></a> <Terms channel={read.value.channel} /></p>
    {#if read.value.rows.length}
      <dl>
        {#each read.value.rows as { field, source, value } (field)}
          <dt class="quiet">{field}</dt>
          <dd>
            {#if source === 'text'}{value}{:else}<code>{value || labelOf(source)}</code>{/if}
          </dd>
        {/each}
      </dl>
    {/if}
  {:else if read.error}
    <p class="quiet">{read.error}</p>
  {:else}
    <Loading />
  {/if}
  {#if status.deadLetters}
    <p class="warning">{count(status.deadLetters, 'message')} failed. The delivery log says why.</p>
  {/if}
</section>
{#if testing}<Test {status} close={() => (testing = false)} />{/if}

<style>
  dl {
    display: grid;
    grid-template-columns: fit-content(50%) minmax(0, 1fr);
    gap: 4px 16px;
    overflow-wrap: anywhere;
  }
</style>
