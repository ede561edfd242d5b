<script lang="ts">
  import { ask, send } from '../ask'
  import type { Status } from '../destinations/words'
  import type { Stored } from '../drafts'
  import { live } from '../live.svelte'
  import Dialog from '../manage/Dialog.svelte'
  import { Action } from '../manage/request.svelte'
  import { rest } from '../rest'
  import { remove } from '../rule/text'
  import { advisesSkip } from './restored'
  import { longestWait } from './state'
  import Waiting from './Waiting.svelte'

  /** Pauses a campaign's messages. Resume ends every pause but a channel's. `refresh` reads the messages again. */
  let { messages, refresh }: { messages: Status[]; refresh: () => Promise<void> } = $props()

  const action = new Action()
  let asking = $state(false)
  let skip = $state(false)

  const key = $derived(messages[0]?.audience ?? '')
  const rulePaused = $derived(live.row(key)?.status === 'paused')
  const paused = $derived(messages.filter((m) => m.paused))
  const unpaused = $derived(messages.filter((m) => !m.paused))
  const refused = $derived(messages.filter((m) => ['throttled', 'outage', 'blocked', 'disabled'].includes(m.state)))
  const restored = $derived(paused.some((m) => m.restored))
  const pausedChannels = $derived([...new Set(messages.filter((m) => m.channelPaused).map((m) => m.channel))])

  async function tell(verb: 'pause' | 'resume' | 'skip', targets: Status[]) {
    try {
      await Promise.all(targets.map((m) => rest('POST', `destinations/${m.name}/${verb}`)))
    } finally {
      await refresh()
    }
  }

  function askToResume() {
    skip = advisesSkip(paused, live.now)
    asking = true
  }

  async function resume() {
    if (rulePaused) {
      const { yaml, version } = await ask<Stored>('console/definition', { key })
      await send('console/change/apply', { text: remove(yaml, ['status']), version })
    }
    await tell(skip ? 'skip' : 'resume', paused)
    asking = false
  }
</script>

{#if action.error}<p class="failure" role="alert">{action.error}</p>{/if}
{#if refused.length}
  <button class="button" disabled={action.busy} onclick={() => action.run(() => tell('resume', refused))}>
    Try again
  </button>
{/if}
{#if rulePaused || paused.length}<button class="button" onclick={askToResume}>Resume</button>{/if}
{#if !rulePaused && unpaused.length}
  <button class="button" disabled={action.busy} onclick={() => action.run(() => tell('pause', unpaused))}>Pause</button>
{/if}
{#if asking}
  <Dialog title="Resume {live.nameOf(key)}?" verb="Resume" submit={resume} close={() => (asking = false)}>
    {#if rulePaused}
      <p>
        The rule becomes active. People who match it now enter, also in connected tools, but get no message. Those who
        become due from now on get it.
      </p>
    {:else}
      {#if restored}
        <p class="warning">
          Some of the waiting messages may have been sent or cancelled since the backup was made. Unless you skip them,
          they may be sent again.
        </p>
      {/if}
      <Waiting
        messages={paused}
        pending={paused.reduce((sum, m) => sum + m.pending, 0)}
        limit={longestWait(messages)}
        bind:skip
      />
    {/if}
    {#each pausedChannels as channel (channel)}
      <p class="warning">Nothing is sent on {channel} until an administrator resumes that channel.</p>
    {/each}
  </Dialog>
{/if}
