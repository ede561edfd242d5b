<script lang="ts">
  import { listDestinations, longestWait, stateOf } from '../campaign/state'
  import StateTag from '../campaign/StateTag.svelte'
  import Waiting from '../campaign/Waiting.svelte'
  import { live } from '../live.svelte'
  import Dialog from '../manage/Dialog.svelte'
  import { Polled } from '../manage/request.svelte'
  import { rest } from '../rest'
  import { audience } from '../route.svelte'
  import { who } from '../who.svelte'
  import { count, when } from '../words'
  import { listChannelStatuses } from './channel'

  /** A channel's campaigns, and the pause of all of them. */
  let { name }: { name: string } = $props()

  const read = new Polled(5000, async (signal) => {
    const [channels, destinations] = await Promise.all([listChannelStatuses(signal), listDestinations(signal)])
    return { channel: channels.find((c) => c.name === name), campaigns: destinations.filter((d) => d.channel === name) }
  })
  const channel = $derived(read.value?.channel)
  const campaigns = $derived(read.value?.campaigns ?? [])
  const limit = $derived(campaigns.length ? longestWait(campaigns) : 'its campaign allows')
  const ownPauses = $derived(campaigns.filter((c) => c.paused).length)
  let asking = $state<'pause' | 'resume'>()
  let skip = $state(false)

  function ask(verb: 'pause' | 'resume') {
    skip = false
    asking = verb
  }

  const close = () => (asking = undefined)

  async function submit() {
    await rest('POST', `channels/${encodeURIComponent(name)}/${skip ? 'skip' : asking}`)
    await read.refresh()
    close()
  }
</script>

{#if channel}
  <section class="card panel" aria-label="Campaigns">
    <div class="heading">
      <h2>{count(campaigns.length, 'campaign')}</h2>
      {#if who.admin}
        <button class="button" onclick={() => ask(channel.paused ? 'resume' : 'pause')}>
          {channel.paused ? 'Resume the channel' : 'Pause the channel'}
        </button>
      {/if}
    </div>
    {#if channel.pausedAt}
      <p class="warning">
        This channel has been paused since {when(Date.parse(channel.pausedAt), live.now)}. Its campaigns send nothing
        but tests.
      </p>
    {/if}
    {#each campaigns as campaign (campaign.name)}
      <p class="heading">
        <a href={audience(campaign.audience!)}><b>{live.nameOf(campaign.audience!)}</b></a>
        <StateTag of={stateOf([campaign])} />
      </p>
    {/each}
  </section>
  {#if asking === 'pause'}
    <Dialog title="Pause the channel {name}?" verb="Pause" {submit} {close}>
      <p>
        All its campaigns stop sending at once, and new campaigns send nothing either. Only an administrator can resume
        the channel.
      </p>
      <p>
        A message that becomes due meanwhile waits no longer than {limit}, and is then skipped. Tests are still sent,
        and opt-outs and erasures still apply.
      </p>
    </Dialog>
  {:else if asking === 'resume'}
    <Dialog title="Resume the channel {name}?" verb="Resume" {submit} {close}>
      <Waiting messages={campaigns} pending={channel.pending} {limit} bind:skip />
      {#if ownPauses}<p>Campaigns with a pause of their own stay paused: {ownPauses}.</p>{/if}
    </Dialog>
  {/if}
{:else if read.error}
  <p class="warning" role="status">{read.error}</p>
{/if}
