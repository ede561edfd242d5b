<script lang="ts">
  import { ask } from '../ask'
  import { drafts } from '../drafts'
  import Loading from '../Loading.svelte'
  import { byName, catalog } from '../rule/catalog.svelte'
  import { fieldsOf, fill, guess, isFillable, type Placeholder, placeholders, type Recipe } from '../rule/recipes'
  import { sentence } from '../rule/sentence'
  import { isMapping, read } from '../rule/text'

  /** Offers the recipes that use events or pages, filled with the site's own names. */

  let recipes = $state.raw<(Recipe & { names: Placeholder[] })[]>([])
  let chosen = $state<string>()
  let picked = $state<Record<string, string>>({})
  let trouble = $state('')

  const id = (p: Placeholder) => `${p.kind} ${p.name}`
  const nameFor = (p: Placeholder) => picked[id(p)] ?? guess(p, catalog.names(p.kind)) ?? p.name
  const recipe = $derived(recipes.find((r) => r.name === chosen))
  const text = $derived(recipe ? fill(recipe.yaml, nameFor) : '')
  const lines = $derived(
    sentence(read(text)).map((line) =>
      [line.step ? `${line.step}.` : line.join, line.yaml, ...line.parts]
        .map((part) => (typeof part === 'object' ? part.text : part))
        .join(' '),
    ),
  )

  /** The catalog summarizes properties. A field of the context is looked up in the latest event. */
  function arrives(p: Placeholder, field: string): boolean {
    const properties = byName(catalog.propertiesOf(p.kind, nameFor(p)))
    const body: unknown = catalog.of(p.kind, nameFor(p))?.last.body
    if (!field.startsWith('context.')) return properties.has(field)
    return field.split('.').reduce((value, key) => (isMapping(value) ? value[key] : undefined), body) !== undefined
  }

  /** Lists the names and fields that a recipe needs and that have not arrived. */
  const lacks = (r: (typeof recipes)[number]) =>
    r.names.flatMap((p) =>
      catalog.names(p.kind).includes(nameFor(p))
        ? fieldsOf(r.yaml, p).flatMap((field) => (arrives(p, field) ? [] : `${field} in ${nameFor(p)}`))
        : nameFor(p),
    )

  ask<Recipe[]>('console/recipes').then(
    (all) => {
      recipes = all
        .map((r) => ({ ...r, names: placeholders(r.yaml) }))
        .filter((r) => !r.entity && isFillable(r.yaml) && r.names.some((p) => p.kind !== 'trait'))
    },
    (error: Error) => (trouble = error.message),
  )

  function open() {
    drafts.set('', { text, stored: { yaml: '', version: 0 } })
    location.hash = '#/edit'
  }
</script>

{#if trouble}<p role="alert">{trouble}</p>{:else if !recipes.length}<Loading />{/if}
<div class="recipes" role="group" aria-label="Recipes">
  {#each recipes as r (r.name)}
    {@const missing = lacks(r)}
    <button aria-pressed={chosen === r.name} onclick={() => (chosen = r.name)}>
      <b>{r.name}</b>
      <span class="one-line" class:quiet={missing.length > 0}>
        {missing.length ? `Needs ${missing.join(', ')}` : `✓ ${r.names.map(nameFor).join(', ')}`}
      </span>
    </button>
  {/each}
</div>
{#if recipe}
  <div class="names">
    {#each recipe.names as p (id(p))}
      {@const seen = catalog.names(p.kind)}
      <label>
        Your {p.kind} for “{p.name}”
        <select value={nameFor(p)} onchange={(e) => (picked[id(p)] = e.currentTarget.value)}>
          {#each new Set([...seen, nameFor(p), p.name]) as name (name)}
            <option value={name}>{name}{seen.includes(name) ? '' : ' (not seen yet)'}</option>
          {/each}
        </select>
      </label>
    {/each}
  </div>
  <div class="sentence">
    <p>Include users who</p>
    {#each lines as line, i (i)}<p>{line}</p>{/each}
  </div>
  {#if lacks(recipe).length}<p>Not received in the last hour: {lacks(recipe).join(', ')}.</p>{/if}
  <p>
    <button class="button main" onclick={open}>Open in the builder</button>
    <span class="quiet">Check its properties and values there. Nothing changes until you apply it.</span>
  </p>
{/if}

<style>
  .recipes,
  .names {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(min(100%, 220px), 1fr));
    gap: 8px;
  }
  .recipes button {
    display: grid;
    border: 1px solid var(--edge);
    border-radius: 6px;
    padding: 8px 12px;
    background: none;
    text-align: left;
  }
  .recipes button[aria-pressed='true'] {
    border-color: var(--draft);
    background: var(--draft-soft);
  }
  b {
    font-weight: 620;
  }
  .sentence {
    border-left: 2px solid var(--draft);
    padding-left: 12px;
    overflow-wrap: anywhere;
  }
  .main {
    margin-right: 8px;
  }
</style>
