<script lang="ts">
  import Field from '../manage/Field.svelte'

  let {
    label,
    hint,
    rows = 2,
    value = $bindable(),
  }: { label: string; hint: string; rows?: number; value: string } = $props()
</script>

<Field {label} {hint}>
  {#snippet children(control)}
    <textarea class="mono" {rows} bind:value spellcheck="false" {...control}></textarea>
  {/snippet}
</Field>
