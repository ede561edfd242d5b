<script lang="ts">
  import Loading from './Loading.svelte'
  import { audience } from './route.svelte'

  /** An audience in editing mode, above its members. */
  let { key }: { key: string } = $props()

  let trouble = $state('')
</script>

{#if key}<p class="back quiet"><a href={audience(key)}><span aria-hidden="true">‹</span> Stop editing</a></p>{/if}
{#await Promise.all([import('./rule/Builder.svelte'), import('./members/Members.svelte')])}
  <Loading />
{:then [{ default: Builder }, { default: Members }]}
  <Builder {key} {trouble}><Members {key} bind:trouble /></Builder>
{:catch}
  <p class="quiet" role="status">
    The editor failed to load: the node is unreachable or was upgraded. Reload the page.
  </p>
{/await}

<style>
  .back {
    margin-bottom: 6px;
  }
</style>
