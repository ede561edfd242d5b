<script lang="ts">
  import List from '../List.svelte'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import '../manage/manage.css'
  import { editor, route } from '../route.svelte'
  import Campaign from './Campaign.svelte'
  import Declarations from './Declarations.svelte'

  /** All audiences, or the one that the address names. */
  const key = route.of
</script>

{#if key}
  <Campaign {key} />
{:else}
  <h1 class="unseen">Audiences</h1>
  <section class="card" aria-label="Audiences">
    {#if !live.rows}
      <Loading />
    {:else if live.all}
      <List results />
    {:else}
      <div class="manage">
        <div class="panel">
          <h2>No audiences yet.</h2>
          <p class="actions">
            <a class="button main" href={editor()} aria-keyshortcuts="n">New audience</a>
            <a class="button" href="#/launch">Launch a campaign</a>
            <a class="button" href="#/upload">Upload a list</a>
            <a class="button" href="#/attributes">Attributes</a>
          </p>
        </div>
      </div>
    {/if}
  </section>
  <Declarations />
{/if}
