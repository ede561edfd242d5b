<script lang="ts">
  import Audience from '../Audience.svelte'

  /** One audience's page. */
  let { key }: { key: string } = $props()
</script>

<Audience {key} />
