<script lang="ts">
  import type { Schemas } from '../api'
  import { rest } from '../rest'
  import { inWords } from './findings'

  /** Names the imported events that deleting a definition would discard. */
  let { key }: { key: string } = $props()

  const preview = $derived(
    rest<Schemas['ChangeResult']>('DELETE', `definitions/${encodeURIComponent(key)}?dryRun=true`),
  )
</script>

{#await preview then result}
  {#each result.discardsImports ?? [] as loss, i (i)}
    <p>{inWords({ message: `Warning: ${loss.problem}`, remedy: `To load them again, ${loss.remedy}` })}</p>
  {/each}
{:catch}
  <!-- The deletion itself reports why it is refused. -->
{/await}
