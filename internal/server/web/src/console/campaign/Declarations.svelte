<script lang="ts">
  import { onMount } from 'svelte'
  import type { Schemas } from '../api'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { Latest } from '../manage/request.svelte'
  import { rest } from '../rest'
  import { audience } from '../route.svelte'

  /** The declared entities and caps. */

  interface Entity {
    entity: string
    id: string
    events?: string[]
    owned?: boolean
    groups?: boolean
  }

  interface Cap {
    cap: string
    audiences: string[]
  }

  /** Definitions are sorted by key, so one page holds those of a kind, however many audiences exist. */
  async function list<T>(kind: string): Promise<T[]> {
    const page = await rest<Schemas['DefinitionList']>('GET', `definitions?after=${kind}:&limit=1000`)
    const read = (key: string) => rest<Schemas['StoredDefinition']>('GET', `definitions/${encodeURIComponent(key)}`)
    const stored = await Promise.all(page.definitions.filter((d) => d.kind === kind).map((d) => read(d.key)))
    return stored.map((d) => d.definition as T)
  }

  const declared = new Latest<[Entity[], Cap[]]>()
  onMount(() => void declared.read(() => Promise.all([list<Entity>('entity'), list<Cap>('cap')])))
</script>

<div class="manage declarations">
  {#if declared.error}
    <p class="warning" role="status">{declared.error}</p>
  {:else if !declared.value}
    <Loading what="Loading entities and caps" />
  {:else}
    {@const [entities, caps] = declared.value}
    {#if entities.length}
      <section class="card panel" aria-label="Entities">
        <h2>Entities</h2>
        {#each entities as e (e.entity)}
          <p>
            <b>{e.entity}</b> is identified by <code>{e.id}</code>, and {e.owned
              ? 'belongs to one user'
              : 'is shared by its users'}.
            {#if e.events?.length}It counts {e.events.join(', ')}.{/if}
            {#if e.groups}Group calls set its traits.{/if}
          </p>
        {/each}
      </section>
    {/if}
    {#if caps.length}
      <section class="card panel" aria-label="Caps">
        <h2>Caps</h2>
        {#each caps as c (c.cap)}
          <p>
            <b>{c.cap}</b> is shared by these audiences, highest priority first:
            {#each c.audiences as key, i (key)}{i ? ', ' : ''}<a href={audience(key)}>{live.nameOf(key)}</a>{/each}.
          </p>
        {/each}
      </section>
    {/if}
  {/if}
</div>

<style>
  .declarations {
    margin-top: 14px;
  }
</style>
