<script lang="ts">
  import { type Choice, holds, isTyped, type Row } from './form'

  /** Edits the fields of a payload, or headers. `noun` labels the controls, and `required` names address fields. */
  let {
    rows = $bindable(),
    noun,
    choices,
    first,
    required = [],
    nameOf,
  }: {
    rows: Row[]
    noun: string
    choices: Choice[]
    first: string
    required?: string[]
    /** Names a row that gets its source first. */
    nameOf?: (source: string) => string
  } = $props()

  function choose(row: Row, source: string) {
    row.source = source
    if (nameOf && !row.field && !isTyped(source)) row.field = nameOf(source)
  }

  const hints: Record<string, string> = {
    text: 'Text',
    value: '12.5, true or ["a", "b"]',
    formula: 'data.total * 100.0',
  }
</script>

{#each rows as row, i (row)}
  {@const isAddress = required.some((field) => holds(row, field))}
  <div class="row">
    <input bind:value={row.field} aria-label="{noun} {i + 1} name" placeholder="{noun} name" spellcheck="false" />
    <select
      bind:value={() => row.source, (source) => choose(row, source)}
      aria-label="{noun} {i + 1} source"
      required={isAddress}
    >
      {#each choices as [formula, label] (formula)}<option value={formula}>{label}</option>{/each}
      {#if !isTyped(row.source) && !choices.some(([formula]) => formula === row.source)}
        <option value={row.source}>{row.source}</option>
      {/if}
      <option value="text">Fixed text</option>
      <option value="value">Fixed JSON</option>
      <option value="formula">Formula</option>
    </select>
    <button
      type="button"
      class="button"
      aria-label="Remove {noun.toLowerCase()} {i + 1}"
      onclick={() => rows.splice(i, 1)}
    >
      ✕
    </button>
    {#if isTyped(row.source)}
      <input
        class="typed"
        class:mono={row.source !== 'text'}
        bind:value={row.value}
        aria-label="{noun} {i + 1} value"
        placeholder={hints[row.source]}
        spellcheck="false"
      />
    {/if}
    {#if isAddress}<p class="quiet address">Required address: people without one get no message.</p>{/if}
  </div>
{/each}
<div class="actions">
  <button type="button" class="button" onclick={() => rows.push({ field: '', source: first, value: '' })}>
    Add {noun.toLowerCase()}
  </button>
</div>

<style>
  .row {
    display: grid;
    grid-template-columns: minmax(0, 1fr) minmax(0, 1fr) auto;
    gap: 6px 8px;
  }
  .address {
    grid-column: 1 / -1;
    margin: 0;
  }
  .typed {
    grid-column: 2;
  }
  @media (max-width: 699px) {
    .typed {
      grid-column: 1 / 3;
    }
  }
</style>
