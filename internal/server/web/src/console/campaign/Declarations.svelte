<script lang="ts">
  import { onMount } from 'svelte'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { Latest } from '../manage/request.svelte'
  import { audience } from '../route.svelte'
  import { type Entity, listDeclared } from '../rule/entities'

  /** The declared entities and caps. */

  interface Cap {
    cap: string
    audiences: string[]
  }

  const declared = new Latest<[Entity[], Cap[]]>()
  onMount(() => void declared.read(() => Promise.all([listDeclared<Entity>('entity'), listDeclared<Cap>('cap')])))
</script>

<div class="manage declarations">
  {#if declared.error}
    <p class="warning" role="status">{declared.error}</p>
  {:else if !declared.value}
    <Loading what="Loading entities and caps" />
  {:else}
    {@const [entities, caps] = declared.value}
    <section class="card panel" aria-label="Entities">
      <div class="heading">
        <h2>Entities</h2>
        <a class="button small" href="#/entities">New entity</a>
      </div>
      {#each entities as e (e.entity)}
        <p>
          <a href="#/entities/{e.entity}"><b>{e.entity}</b></a>
          {e.owned ? 'belongs to one user' : 'is shared by its users'}.
          {#if e.events?.length}It counts {e.events.join(', ')}, by <code>{e.id}</code>.{/if}
          {#if e.groups}Group calls set its traits.{/if}
        </p>
      {:else}
        <p class="quiet">An entity lets an audience hold accounts, orders or appointments instead of users.</p>
      {/each}
    </section>
    <section class="card panel" aria-label="Caps">
      <div class="heading">
        <h2>Caps</h2>
        <a class="button small" href="#/caps">New cap</a>
      </div>
      {#each caps as c (c.cap)}
        <p>
          <a href="#/caps/{c.cap}"><b>{c.cap}</b></a> is shared by these audiences, highest priority first:
          {#each c.audiences as key, i (key)}{i ? ', ' : ''}<a href={audience(key)}>{live.nameOf(key)}</a>{/each}.
        </p>
      {:else}
        <p class="quiet">
          A cap limits how often a user can enter a group of audiences, such as twice a week in total. To limit
          messages, give their channel a limit.
        </p>
      {/each}
    </section>
  {/if}
</div>

<style>
  .declarations {
    margin-top: 14px;
  }
</style>
