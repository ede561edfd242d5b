<script lang="ts">
  import { untrack } from 'svelte'
  import type { Property } from '../catalog'
  import { values } from './catalog.svelte'

  interface Props {
    columns: Property[]
    chosen: string[]
    put: (columns: string[]) => void
    done: () => void
  }

  /** Chooses the columns that a value lists. */
  let { columns, chosen, put, done }: Props = $props()

  const initial = untrack(() => chosen) // an unknown column stays in the list after it is unticked
  const offered = $derived([...new Set([...columns.map(({ name }) => name), ...initial])])

  function toggle(column: string, ticked: boolean): void {
    put(ticked ? [...chosen, column] : chosen.filter((other) => other !== column))
  }

  function submit(event: SubmitEvent): void {
    event.preventDefault()
    done()
  }
</script>

<form onsubmit={submit}>
  <div role="group" aria-label="Columns">
    {#each offered as column (column)}
      {@const seen = columns.find(({ name }) => name === column)}
      <label>
        <input
          type="checkbox"
          checked={chosen.includes(column)}
          onchange={(event) => toggle(column, event.currentTarget.checked)}
        />
        <b>{column}</b>
        <span class="quiet one-line">{seen ? values(seen) : 'not loaded'}</span>
      </label>
    {:else}
      <p class="quiet">The model has not been loaded yet. Write its columns in the YAML.</p>
    {/each}
  </div>
  <button class="button">Done</button>
</form>

<style>
  form,
  div {
    width: min(380px, calc(100vw - 68px));
  }
  div {
    max-height: 280px;
    overflow-y: auto;
  }
  label {
    display: flex;
    align-items: center;
    gap: 8px;
    padding: 0 6px;
  }
  b {
    flex: none;
    margin-right: auto;
    font-weight: 560;
  }
</style>
