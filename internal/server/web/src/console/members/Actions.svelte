<script lang="ts">
  import type { Schemas } from '../api'
  import { rest } from '../rest'
  import { who } from '../who.svelte'
  import Export from './Export.svelte'

  /** What can be done with an audience's members. */
  let { audience, members }: { audience: string; members: Schemas['Member'][] } = $props()

  let exporting = $state(false)
  const key = $derived(audience)

  async function isList(key: string): Promise<boolean> {
    const found = await rest<Schemas['StoredDefinition']>('GET', `definitions/${encodeURIComponent(key)}`).catch(
      () => {},
    )
    return (found?.definition.when as { trait?: string } | undefined)?.trait === `list_${key}`
  }
</script>

<p>
  <button class="button" onclick={() => (exporting = true)}>Export CSV</button>
  {#await isList(key) then list}
    {#if list && who.editor}<a class="button" href="#/upload/{key}">Replace the list</a>{/if}
  {/await}
</p>
{#if exporting}
  <Export {audience} sample={members.slice(0, 10).map((m) => m.key)} close={() => (exporting = false)} />
{/if}

<style>
  p {
    display: flex;
    flex-wrap: wrap;
    gap: 8px;
    padding: 0 18px 12px;
  }
</style>
