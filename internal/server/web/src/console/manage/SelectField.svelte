<script lang="ts">
  import Field from './Field.svelte'

  let {
    label,
    hint,
    options,
    disabled = false,
    required = false,
    value = $bindable(),
  }: {
    label: string
    hint?: string
    options: readonly (readonly [value: string, label: string])[]
    disabled?: boolean
    required?: boolean
    value: string
  } = $props()
</script>

<Field {label} {hint}>
  {#snippet children(control)}
    <select bind:value {disabled} {required} {...control}>
      {#if required}<option value="" disabled>Choose one</option>{/if}
      {#each options as [option, name] (option)}<option value={option}>{name}</option>{/each}
    </select>
  {/snippet}
</Field>
