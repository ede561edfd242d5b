<script lang="ts">
  import { onMount } from 'svelte'
  import type { Property } from '../catalog'
  import { type Properties, values } from './catalog.svelte'
  import { addFilter, formatOperand, isEditable, isNumeric, needsYaml, operatorsFor, operatorsOf, parseOperand, setOperator, subjectOf, suggestions, takesDuration, takesList } from './comparison'
  import type { Draft } from './draft.svelte'
  import Duration from './Duration.svelte'
  import Picker from './Picker.svelte'
  import { filterKey, operators, type Slot } from './sentence'
  import Sides from './Sides.svelte'
  import { storedValues } from './stored'
  import { type Mapping, plain, remove, set } from './text'

  /** What a property, a trait or a sum must be: an operator and what it is compared with. */
  let { draft, slot, condition, properties, done }: { draft: Draft; slot: Slot; condition: Mapping; properties: Properties; done: (next?: string) => void } = $props()

  const notExists = 'not_exists' // the menu entry for exists: false

  // In where: the operators stand below the property, in changed below from or to; elsewhere in the condition itself.
  const fresh = $derived(slot.filters !== undefined && slot.property === undefined)
  const inWhere = $derived(slot.property !== undefined)
  const inChange = $derived('changed' in condition)
  const path = $derived(inWhere ? [...slot.path, slot.filters!, slot.property!] : inChange ? [...slot.path, slot.key] : slot.path)
  const given = $derived(operatorsOf(plain(draft.doc, path)))
  const yamlOnly = $derived(needsYaml(plain(draft.doc, path)))
  const op = $derived(Object.keys(given)[0] ?? 'eq')
  const operand = $derived(given[op])
  const offered = $derived(Object.keys(operators).filter((o) => o === op || (!(o in given) && operatorsFor(inWhere ? {} : condition).includes(o))))
  const property = $derived(slot.property ?? String(condition[subjectOf(condition) ?? ''] ?? ''))
  let stored = $state.raw<Property>()
  let loading = $state(false)
  const seen = $derived(properties.get(property) ?? stored)
  // A sum or a distinct count is a number, whatever the type of its property.
  const kind = $derived(inWhere || operatorsFor(condition).includes('contains') ? seen?.kind : 'number')
  /** Seen values that can be the operand. */
  const choices = $derived(kind === seen?.kind ? suggestions(op, (seen?.values ?? []).map((v) => v.value)) : [])
  let typed = $state('')
  /** The text as typed, such as "1.50" or "a,", for as long as it means the operand. */
  const text = $derived(formatOperand(parseOperand(typed, op, kind)) === formatOperand(operand) ? typed : formatOperand(operand))

  const middle = (i: number) => seen!.least! + ((i + 0.5) * (seen!.most! - seen!.least!)) / seen!.spread!.length
  /** How the property's numbers lay lately, of 100. */
  const lay = $derived.by((): [number, number][] => {
    if (seen?.kind !== 'number') return []
    return seen.spread ? seen.spread.map((share, i) => [middle(i), 100 * share]) : seen.values.map((v) => [Number(v.value), 100 * v.share])
  })

  // Recent events do not show traits that were synced earlier, nor sessions and attributes.
  onMount(() => {
    const subject = inChange ? 'trait' : (subjectOf(condition) ?? '')
    if (seen || slot.filters || !property || !['trait', 'session', 'context', 'attribute'].includes(subject)) return
    if (!operatorsFor(condition).includes('contains')) return // a session's counts and durations
    const ended = new AbortController()
    loading = true
    void storedValues(draft.scope, subject, property, ended.signal).then((p) => (stored = p), () => {}).finally(() => (loading = false)) // the form works without
    return () => ended.abort()
  })

  const put = (to: string, value: unknown) => draft.edit((t) => setOperator(t, path, op, to, value))

  function change(to: string) {
    if (to === 'exists' || to === notExists) put('exists', to === 'exists')
    else if (takesDuration(to)) put(to, takesDuration(op) ? operand : '7d')
    else put(to, parseOperand(op === 'exists' || takesDuration(op) ? '' : text, to, kind, operand))
  }

  function pick(value: unknown) {
    if (takesList(op)) return put(op, [...new Set([operand ?? [], value].flat())])
    put(op === 'exists' ? 'eq' : op, value)
    done()
  }

  function takeAway() {
    const where = path.slice(0, -1)
    const alone = Object.keys((plain(draft.doc, where) ?? {}) as object).length === 1
    draft.edit((t) => (alone && slot.filters === 'some' ? set(t, where, {}) : remove(t, alone ? where : path)))
    done()
  }

  function begin(name: string) {
    draft.edit((t) => addFilter(t, slot.path, name, slot.filters))
    done(filterKey(name))
  }
</script>

{#if fresh}
  <Picker label="Property" action="Add" options={[...properties].map(([name, p]) => [name, values(p)])} choose={begin} />
{:else}
  {#if !yamlOnly && !inChange && isNumeric(op) && ((!inWhere && !('per' in condition)) || (slot.filters === 'where' && lay.length > 1))}<Sides {draft} {path} value={operatorsOf} seen={inWhere ? lay : undefined} />{/if}
  <form
    onsubmit={(e) => {
      e.preventDefault()
      done()
    }}
  >
    <b>{property}</b>
    {#if !yamlOnly && isEditable(op, operand)}
      <select aria-label="Comparison" value={op === 'exists' && operand === false ? notExists : op} onchange={(e) => change(e.currentTarget.value)}>
        {#each offered as word (word)}
          <option value={word}>{operators[word]}</option>
          {#if word === 'exists'}<option value={notExists}>is not set</option>{/if}
        {/each}
      </select>
      {#if takesDuration(op)}
        <Duration value={operand} put={(to) => put(op, to)} />
      {:else if op !== 'exists'}
        <input aria-label="Value" list="seen" value={text} placeholder={takesList(op) ? 'a, b' : 'value'} oninput={(e) => put(op, parseOperand((typed = e.currentTarget.value), op, kind, operand))} autocomplete="off" spellcheck="false" />
        <datalist id="seen">{#each seen?.values ?? [] as { value }, i (i)}<option value={String(value)}></option>{/each}</datalist>
      {/if}
    {:else}
      <span>Edit this comparison in the YAML.</span>
    {/if}
    {#if inWhere}<button type="button" class="button" onclick={takeAway}>Remove</button>{/if}
    <button class="button">Done</button>
    {#if choices.length && !yamlOnly && isEditable(op, operand)}
      <p class="quiet" role="group" aria-label="Suggested values">
        Suggested values:
        {#each choices as value, i (i)}<button type="button" class="button" onclick={() => pick(value)}><span class="one-line">{String(value)}</span></button>{/each}
      </p>
    {:else if seen}<p class="quiet">Values seen: {values(seen)}</p>
    {:else if loading}<p class="quiet" aria-busy="true">Looking for values…</p>{/if}
  </form>
{/if}

<style>
  input {
    width: 180px;
  }
  p {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 6px;
    width: 100%;
  }
  p button {
    max-width: 200px;
    height: 26px;
    color: var(--ink);
  }
</style>
