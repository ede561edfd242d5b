<script lang="ts">
  import { catalog } from './catalog.svelte'
  import { findConditions } from './chips'
  import { rowConditions } from './models'

  /** The menu of conditions, in groups. Enter takes the first that the search finds. */
  let { scope, add }: { scope: string; add: (condition: unknown) => void } = $props()

  let typed = $state('')
  const groups = $derived(findConditions(scope, typed, rowConditions(catalog.models, catalog.names('trait'))))

  function takeFirst(e: SubmitEvent) {
    e.preventDefault()
    const first = groups[0]?.conditions[0]
    if (first && typed.trim()) add(first[1])
  }
</script>

<form onsubmit={takeFirst}>
  <input type="search" aria-label="Search conditions" placeholder="Search" autocomplete="off" bind:value={typed} />
</form>
<div class="groups">
  {#each groups as { title, conditions } (title)}
    <div role="group" aria-label={title}>
      <p class="quiet" aria-hidden="true">{title}</p>
      {#each conditions as [text, condition] (text)}
        <button class="option" onclick={() => add(condition)}>{text}</button>
      {/each}
    </div>
  {:else}
    <p class="quiet" role="status">No condition matches.</p>
  {/each}
</div>

<style>
  input {
    flex: 1;
  }
  .groups {
    width: min(480px, calc(100vw - 60px));
    columns: 220px 2;
  }
  .groups > div {
    break-inside: avoid;
  }
  p {
    padding: 8px 10px 2px;
    font-size: 12px;
  }
</style>
