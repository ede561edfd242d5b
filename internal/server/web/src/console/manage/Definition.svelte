<script lang="ts">
  import Loading from '../Loading.svelte'
  import { getResource } from './resource'

  /** The text of a stored resource. */
  let { kind, name }: { kind: string; name: string } = $props()
</script>

<section class="card panel" aria-label="Definition">
  <h2>Definition</h2>
  {#await getResource(kind, name)}
    <Loading />
  {:then stored}
    <pre>{stored.text}</pre>
  {:catch error}
    <p class="warning">{error.message}</p>
  {/await}
</section>
