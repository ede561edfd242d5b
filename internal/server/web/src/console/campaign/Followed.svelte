<script lang="ts">
  import { live } from '../live.svelte'
  import { audience } from '../route.svelte'
  import type { Original } from './original.svelte'
  import Rule from './Rule.svelte'

  /** The rule of the audience from which a campaign starts, if there is one. */
  let { original, noun }: { original: Original; noun: string } = $props()
</script>

{#if original.value}
  {@const { key, stored } = original.value}
  <Rule {stored} {noun} label="Original audience">
    <p class="quiet">
      The campaign follows the audience <a href={audience(key)}>{live.nameOf(key)}</a>, and never changes it.
      {#if live.row(key)?.is.measured}That audience has <a href="#/lift/{key}">its own results</a>.{/if}
    </p>
  </Rule>
{/if}
