<script lang="ts">
  import { Polled } from '../manage/request.svelte'
  import { hoursText } from '../timing/hours'
  import { who } from '../who.svelte'
  import { listChannels, listChannelStatuses } from './channel'
  import Terms from './Terms.svelte'

  const channels = new Polled(5000, listChannels)
  const statuses = new Polled(5000, listChannelStatuses)
</script>

<section class="card panel" aria-label="Channels">
  <div class="heading">
    <h2>Channels</h2>
    {#if who.admin}<a class="button small" href="#/channels">Connect a channel</a>{/if}
  </div>
  {#if channels.error}<p class="warning">{channels.error}</p>{/if}
  {#each channels.value ?? [] as channel (channel.channel)}
    <p>
      <a href="#/channels/{channel.channel}"><b>{channel.channel}</b></a>
      {#if statuses.value?.some((s) => s.name === channel.channel && s.paused)}<span class="tag slow">Paused</span>{/if}
      <Terms {channel} />
      {#if channel.send_during}Sending hours: {hoursText(channel.send_during)}.{/if}
    </p>
  {:else}
    <p class="quiet">An administrator connects your email or push tool once. Editors then launch campaigns on it.</p>
  {/each}
</section>
