<script lang="ts">
  import type { HTMLInputAttributes } from 'svelte/elements'
  import Field from './Field.svelte'

  type Props = { label: string; hint?: string; wide?: boolean; value: string } & HTMLInputAttributes

  let { label, hint, wide, value = $bindable(), ...attributes }: Props = $props()
</script>

<Field {label} {hint} {wide}>
  {#snippet children(control)}
    <input bind:value autocomplete="off" spellcheck="false" {...control} {...attributes} />
  {/snippet}
</Field>
