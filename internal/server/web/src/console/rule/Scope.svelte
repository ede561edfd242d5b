<script lang="ts">
  import { onMount } from 'svelte'
  import { noun, nouns } from '../nouns'
  import { catalog } from './catalog.svelte'
  import type { Draft } from './draft.svelte'
  import { type Entity, listDeclared } from './entities'
  import { withScope } from './settings'

  /** The start of a sentence, which chooses between users and the declared entities. */
  let { draft }: { draft: Draft } = $props()

  let entities = $state.raw<Entity[]>([])
  const scopes = $derived([...new Set(['', ...entities.map((e) => e.entity), draft.scope])])
  const word = $derived(draft.isAttribute ? noun : nouns)

  onMount(() => {
    listDeclared<Entity>('entity').then(
      (all) => (entities = all),
      () => {}, // the YAML can still set a scope
    )
    return () => (catalog.entity = undefined)
  })

  $effect(() => {
    catalog.entity = entities.find((e) => e.entity === draft.scope)
  })
</script>

{draft.isAttribute ? 'For each' : 'Include'}
{#if scopes.length > 1}
  <select
    aria-label="Scope"
    value={draft.scope}
    disabled={draft.doc.errors.length > 0}
    onchange={(e) => draft.edit((text) => withScope(text, e.currentTarget.value))}
  >
    {#each scopes as scope (scope)}<option value={scope}>{word(scope)}</option>{/each}
  </select>
{:else}
  {word('')}
{/if}
{draft.isAttribute ? 'compute' : draft.scope ? 'that' : 'who'}

<style>
  select {
    border: 0;
    border-bottom: 2px solid var(--edge);
    background: var(--card);
    color: inherit;
    font: inherit;
    font-weight: 620;
  }
</style>
