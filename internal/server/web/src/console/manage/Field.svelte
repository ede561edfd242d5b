<script lang="ts">
  import type { Snippet } from 'svelte'

  /** A labelled control. The snippet spreads its argument on the control. */
  let {
    label,
    hint = '',
    wide = false,
    children,
  }: {
    label: string
    hint?: string
    wide?: boolean
    children: Snippet<[{ id: string; 'aria-describedby'?: string }]>
  } = $props()
  const id = $props.id()
</script>

<div class:wide>
  <label for={id}>{label}</label>
  {@render children({ id, 'aria-describedby': hint ? `${id}-hint` : undefined })}
  {#if hint}<p id="{id}-hint" class="quiet">{hint}</p>{/if}
</div>

<style>
  div {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: 4px;
  }
  .wide {
    grid-column: 1 / -1;
  }
  label {
    font-weight: 560;
  }
  p {
    font-size: 12px;
    line-height: 16px;
  }
</style>
