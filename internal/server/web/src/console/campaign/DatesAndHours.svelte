<script lang="ts">
  import type { Channel } from '../destinations/channel'
  import { live } from '../live.svelte'
  import { audience } from '../route.svelte'
  import type { Mapping } from '../rule/text'
  import { effectiveDates, effectiveHours } from './effective'

  interface Props {
    definition: Mapping
    /** The audiences that it follows, the nearest first. */
    originals: Mapping[]
    channels: Channel[]
    card?: boolean
  }

  /** The dates and hours that apply to an audience, with links to where they are set. It is empty without any. */
  let { definition, originals, channels, card = false }: Props = $props()

  const dates = $derived(effectiveDates(definition, originals))
  const hours = $derived(effectiveHours(definition, originals, channels))
</script>

{#snippet link(key: string)}<a href={audience(key)}>{live.nameOf(key)}</a>{/snippet}

{#if dates.text || hours.length}
  <div class="timing" class:card class:panel={card} role="group" aria-label="Dates and hours">
    {#if dates.text}
      <div>
        <p><b>Runs</b> {dates.text}.</p>
        {#if dates.startsWith}
          <p class="quiet">It starts with the audience {@render link(dates.startsWith)}.</p>
        {/if}
        {#if dates.endsWith && dates.cutShort}
          <p class="warning">
            The audience {@render link(dates.endsWith)} has this end. The campaign’s later end has no effect until you extend
            that audience.
          </p>
        {:else if dates.endsWith}
          <p class="quiet">It cannot run longer than the audience {@render link(dates.endsWith)}.</p>
        {/if}
      </div>
    {/if}
    {#each hours as one (one.text)}
      <div>
        <p><b>Sending hours</b> {one.text}.</p>
        <p class="quiet">
          {#each one.audiences as key (key)}<span>Members enter {@render link(key)} only then.</span>{/each}
          {#if one.own}<span>Members enter only then, and wait at other times.</span>{/if}
          {#each one.channels as name (name)}
            <span>Messages on the channel <a href="#/channels/{name}">{name}</a> wait for these hours.</span>
          {/each}
        </p>
      </div>
    {/each}
  </div>
{/if}

<style>
  .timing {
    display: grid;
    gap: 8px;
    overflow-wrap: anywhere;
  }
  .timing .warning {
    margin-top: 4px;
    white-space: normal;
  }
  span::after {
    content: ' ';
  }
</style>
