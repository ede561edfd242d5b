<script lang="ts">
  import type { Schemas } from '../api'
  import { rest } from '../rest'
  import HistoryNote from './HistoryNote.svelte'

  /** Names the imported events that deleting a definition would discard. */
  let { key }: { key: string } = $props()

  const preview = $derived(
    rest<Schemas['ChangeResult']>('DELETE', `definitions/${encodeURIComponent(key)}?dryRun=true`),
  )
</script>

{#await preview then result}
  {#each result.discardsImports ?? [] as loss, i (i)}
    <HistoryNote finding={{ message: loss.problem, remedy: loss.remedy, discards: true }} />
  {/each}
{:catch}
  <!-- The deletion itself reports why it is refused. -->
{/await}
