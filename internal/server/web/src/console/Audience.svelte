<script lang="ts">
  import Loading from './Loading.svelte'

  /** Loads an audience's editing mode. */
  let { key }: { key: string } = $props()
</script>

{#await import('./campaign/Editing.svelte')}
  <Loading />
{:then { default: Editing }}
  <Editing {key} />
{:catch}
  <p class="quiet" role="status">
    The editor failed to load: the node is unreachable or was upgraded. Reload the page.
  </p>
{/await}
