<script lang="ts">
  import { onMount } from 'svelte'
  import { type Channel, fieldName } from '../destinations/channel'
  import { carriedChoice, type Row, transitionChoices } from '../destinations/form'
  import Rows from '../destinations/Rows.svelte'
  import Terms from '../destinations/Terms.svelte'
  import Test from '../destinations/Test.svelte'
  import { Latest } from '../manage/request.svelte'
  import { loadRecipientValues, recipientChoices } from './recipient.svelte'

  /** Edits and tests a campaign's fields. `draft` returns its destination, and the unsaved definitions that it needs. */
  let {
    channel,
    carried,
    rows = $bindable(),
    draft,
  }: { channel: Channel; carried: string[]; rows: Row[]; draft: () => string } = $props()

  let testing = $state(false)
  const recipient = new Latest<void>()
  const choices = $derived([...carried.map(carriedChoice), ...recipientChoices(), ...transitionChoices])

  onMount(() => void recipient.read(loadRecipientValues))
</script>

<section class="card panel" aria-label="Message">
  <div class="heading">
    <h2>Message</h2>
    <button class="button small" onclick={() => (testing = true)}>Send a test</button>
  </div>
  <p><Terms {channel} /></p>
  <p class="quiet">
    {#if channel.to === 'fcm'}
      To show a notification, add <code>notification.title</code> and <code>notification.body</code>.
    {:else}
      Write the message in the other tool, which gets these fields and the address.
    {/if}
    To send more from the person’s events, select “carry data” in the rule.
  </p>
  <Rows bind:rows noun="Field" {choices} first="text" nameOf={(source) => fieldName(channel, source)} />
  {#if recipient.error}<p class="warning">The recipient's traits are missing from the menu: {recipient.error}</p>{/if}
</section>
{#if testing}
  <Test status={{ name: 'the message', channel: channel.channel }} {draft} close={() => (testing = false)} />
{/if}
