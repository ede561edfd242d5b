<script lang="ts">
  import type { Snippet } from 'svelte'

  /** A table that scrolls sideways on a narrow screen. Columns listed in `right` are right-aligned. */
  let {
    label,
    columns,
    right = [],
    children,
  }: { label: string; columns: string[]; right?: string[]; children: Snippet } = $props()
</script>

<!-- svelte-ignore a11y_no_noninteractive_tabindex -->
<div class="card" role="region" aria-label={label} tabindex="0">
  <table>
    <thead>
      <tr>
        {#each columns as column, i (i)}
          <th scope="col" class:right={right.includes(column)}>{column}</th>
        {/each}
      </tr>
    </thead>
    <tbody>{@render children()}</tbody>
  </table>
</div>

<style>
  div {
    position: relative;
    overflow-x: auto;
  }
</style>
