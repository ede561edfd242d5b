<script lang="ts">
  import { who } from '../who.svelte'

  /** Tells a user who is no administrator how to become one. */
  let { to }: { to: string } = $props()
</script>

{#if who.inside && !who.admin}
  <p class="quiet">
    Only an administrator can {to}.
    {#if !who.name}<a href="#/start">Create the administrator account</a>{/if}
  </p>
{/if}
