<script lang="ts">
  import type { Schemas } from './api'
  import { roughly } from './words'

  const { change, complete }: { change: Schemas['ChangeProgress'] | undefined; complete: number } = $props()

  /** A shorter stage, in milliseconds, is not worth moving the page for. */
  const shownAfter = 2000
  /** How long the end of a change is announced, in milliseconds. */
  const announcedFor = 10_000
  const backfilling = $derived(change?.stage === 'backfill')

  /** The last revision that was shown as live, until its end has been announced. */
  let followed = $state<number>()
  const ended = $derived(followed !== undefined && complete >= followed)
  $effect(() => {
    if (change?.live && change.elapsed >= shownAfter) followed = change.revision
  })
  $effect(() => {
    if (!ended) return
    const timer = setTimeout(() => (followed = undefined), announcedFor)
    return () => clearTimeout(timer)
  })
</script>

{#if change && change.elapsed >= shownAfter}
  <p role="region" aria-label="Running change">
    <label for="change-progress">
      {backfilling ? 'Reading past events' : 'Updating users'} for revision {change.revision}
    </label>
    <progress id="change-progress" value={change.done}></progress>
    <span>
      {Math.floor(100 * change.done)}%{#if change.remaining}, about {roughly(Math.max(change.remaining, 1000))} left{/if}
    </span>
    {#if backfilling}
      <span class="hint">To cancel, delete the audience or restore its active version.</span>
    {:else if change.live}
      <span class="hint">Live for visitors: whoever sends an event gets the change at once.</span>
    {/if}
  </p>
{:else if ended}
  <p role="status">Revision {followed} is complete: every stored user has it.</p>
{/if}

<style>
  p {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 4px 12px;
    border-bottom: 1px solid var(--line);
    padding: 8px 20px;
    background: var(--card);
  }
  label {
    font-weight: 560;
  }
  progress {
    accent-color: var(--in-fill);
  }
  .hint {
    color: var(--ink-2);
  }
</style>
