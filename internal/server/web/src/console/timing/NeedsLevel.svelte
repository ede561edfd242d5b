<script lang="ts">
  import { live } from '../live.svelte'
</script>

{#if !live.hasTiming}
  <p class="quiet">
    Dates and hours become available when an operator completes the upgrade with <code>usher finalize</code>.
  </p>
{/if}
