<script lang="ts">
  import Loading from '../Loading.svelte'
  import { noun } from '../nouns'
  import { route } from '../route.svelte'
  import Editor from './Editor.svelte'
  import { listAttributes } from './list'
</script>

{#if route.of || route.query.has('new')}
  <Editor kind="attribute" name={route.of} />
{:else}
  <div class="head">
    <div>
      <h1>Attributes</h1>
      <p class="quiet">
        A value computed for each user, such as recent products. Use it in a condition, send it with a message, or show
        it on a page.
      </p>
    </div>
    <a class="button main" href="#/attributes?new">New attribute</a>
  </div>
  {#await listAttributes()}
    <Loading />
  {:then attributes}
    <ul class="card" aria-label="Attributes">
      {#each attributes as { name, title, scope, version } (name)}
        <li>
          <a href="#/attributes/{name}">{name}</a>
          <span class="quiet one-line">{title}</span>
          <span class="quiet">{scope && `for each ${noun(scope)}, `}version {version}</span>
        </li>
      {:else}
        <li class="quiet">No attributes yet.</li>
      {/each}
    </ul>
  {:catch error}
    <p role="alert">{error.message}</p>
  {/await}
{/if}

<style>
  .head {
    display: flex;
    flex-wrap: wrap;
    align-items: end;
    justify-content: space-between;
    gap: 10px;
    margin-bottom: 14px;
  }
  h1 {
    font-size: 22px;
    font-weight: 620;
    line-height: 28px;
  }
  li {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr) auto;
    gap: 16px;
    padding: 10px 18px;
  }
  li + li {
    border-top: 1px solid var(--line);
  }
  li a {
    font-weight: 560;
    overflow-wrap: anywhere;
  }
</style>
