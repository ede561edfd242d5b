<script lang="ts" generics="Props extends Record<string, unknown>">
  import type { Component } from 'svelte'

  /** Shows a component from a chunk of its own, and says so if the chunk cannot be loaded. */
  let { load, props }: { load: () => Promise<{ default: Component<Props> }>; props: Props } = $props()
</script>

{#await load() then { default: Loaded }}
  <Loaded {...props} />
{:catch}
  <p class="quiet" role="status">This part failed to load: the node is unreachable or was upgraded. Reload the page.</p>
{/await}
