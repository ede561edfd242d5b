<script lang="ts" generics="Props extends Record<string, unknown>">
  import { type Component, onMount } from 'svelte'
  import Loading from './Loading.svelte'

  interface Own {
    load: () => Promise<{ default: Component<Props> }>
    props: Props
    /** Shows that the chunk is loading. */
    placeholder?: boolean
  }

  /** Shows a component from a chunk of its own, and says so if the chunk cannot be loaded. It loads once. */
  let { load, props, placeholder = false }: Own = $props()

  let Loaded = $state.raw<Component<Props>>()
  let failed = $state(false)

  onMount(() => {
    load().then(
      (chunk) => (Loaded = chunk.default),
      () => (failed = true),
    )
  })
</script>

{#if Loaded}
  <Loaded {...props} />
{:else if failed}
  <p class="quiet" role="status">This part failed to load: the node is unreachable or was upgraded. Reload the page.</p>
{:else if placeholder}
  <Loading />
{/if}
