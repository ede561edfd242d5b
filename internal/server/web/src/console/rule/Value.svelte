<script lang="ts">
  import { onMount } from 'svelte'
  import type { Property } from '../catalog'
  import { number } from '../words'
  import { catalog, type Properties, values } from './catalog.svelte'
  import { addFilter, advisable, comparesText, formatOperand, forVersions, isEditable, isNumeric, isTypable, needsYaml, operatorsFor, operatorsOf, parseOperand, setBeside, setOperator, subjectOf, suggestions, takesDay, takesDuration, takesList, testsPresence } from './comparison'
  import { dayOf, dayOperand, isDated } from './dates'
  import { userAgentCaveat, viewedField } from './device'
  import type { Draft } from './draft.svelte'
  import Duration from './Duration.svelte'
  import { isColumn, setColumnOperator } from './models'
  import Picker from './Picker.svelte'
  import { compared, filterKey, operators, presence, type Slot } from './sentence'
  import Sides from './Sides.svelte'
  import { setSuggested, type Suggestion, withSpellings } from './spellings'
  import { storedValues } from './stored'
  import { type Mapping, plain, remove, set } from './text'

  /** What a property, a trait or a sum must be: an operator and what it is compared with. */
  let { draft, slot, condition, properties, done }: { draft: Draft; slot: Slot; condition: Mapping; properties: Properties; done: (next?: string) => void } = $props()

  const opposite = 'not_' // begins the menu entries for exists: false and blank: false

  // In where: the operators stand below the property, in changed below from or to; elsewhere in the condition itself.
  const fresh = $derived(slot.filters !== undefined && slot.property === undefined)
  const inWhere = $derived(slot.property !== undefined)
  const inChange = $derived('changed' in condition)
  const path = $derived(inWhere ? [...slot.path, slot.filters!, slot.property!] : inChange ? [...slot.path, slot.key] : slot.path)
  const given = $derived(operatorsOf(plain(draft.doc, path)))
  const yamlOnly = $derived(needsYaml(plain(draft.doc, path)))
  const property = $derived(slot.property ?? String(condition[subjectOf(condition) ?? ''] ?? ''))
  const ofEvent = $derived(slot.filters === 'where' ? !('model' in condition) : 'first' in condition || 'last' in condition)
  const ofColumn = $derived(ofEvent && isColumn(catalog.models, property))
  let stored = $state.raw<Property>()
  let loading = $state(false)
  const seen = $derived(properties.get(property) ?? stored)
  const viewed = $derived(inWhere ? undefined : viewedField(condition))
  const caveat = $derived(viewed?.view === 'screen' || 'trait' in condition ? '' : userAgentCaveat(property))
  const versioned = $derived(plain(draft.doc, [...path, 'version']) === true)
  const accepted = $derived(versioned ? forVersions : operatorsFor(inWhere ? {} : condition))
  const dated = $derived(seen !== undefined && accepted.includes('after') && isDated(seen))
  let shown = $state('') // the operator in the form, if there are several
  const op = $derived(shown in given ? shown : (Object.keys(given)[0] ?? (dated ? 'after' : versioned ? 'lt' : 'eq')))
  const operand = $derived(given[op])
  const offered = $derived(Object.keys(operators).filter((o) => o === op || (!(o in given) && advisable(accepted, dated).includes(o))))
  const otherBound = $derived(op === 'after' ? 'before' : 'after')
  const ci = $derived(plain(draft.doc, [...path, 'ci']))
  // A sum or a distinct count is a number, whatever the type of its property.
  const kind = $derived(versioned ? 'version' : inWhere || operatorsFor(condition).includes('contains') ? seen?.kind : 'number')
  /** Seen values that can be the operand. */
  const choices = $derived(kind === seen?.kind && !dated ? withSpellings(op, suggestions(op, (seen?.values ?? []).map((v) => v.value)), seen) : [])
  let typed = $state('')
  /** The text as typed, such as "1.50" or "a,", for as long as it means the operand. */
  const text = $derived(formatOperand(parseOperand(typed, op, kind)) === formatOperand(operand) ? typed : formatOperand(operand))

  const middle = (i: number) => seen!.least! + ((i + 0.5) * (seen!.most! - seen!.least!)) / seen!.spread!.length
  /** How the property's numbers lay lately, of 100. */
  const lay = $derived.by((): [number, number][] => {
    if (seen?.kind !== 'number' || ofColumn || 'model' in condition) return [] // a column's shares are of rows, not of events
    return seen.spread ? seen.spread.map((share, i) => [middle(i), 100 * share]) : seen.values.map((v) => [Number(v.value), 100 * v.share])
  })

  // Recent events do not show traits that were synced earlier, nor sessions and attributes.
  onMount(() => {
    const subject = inChange ? 'trait' : viewed ? 'context' : (subjectOf(condition) ?? '')
    if (seen || slot.filters || !property || !['trait', 'session', 'context', 'attribute'].includes(subject)) return
    if (!operatorsFor(condition).includes('contains')) return // a session's counts and durations
    const ended = new AbortController()
    loading = true
    void storedValues(draft.scope, subject, viewed?.path ?? property, ended.signal).then((p) => (stored = p), () => {}).finally(() => (loading = false)) // the form works without
    return () => ended.abort()
  })

  function put(to: string, value: unknown) {
    draft.edit((t) => (ofColumn ? setColumnOperator : setOperator)(t, path, op, to, value))
    shown = to
  }

  function change(to: string) {
    const affirmed = to.replace(opposite, '')
    const day = takesDay(op) ? dayOf(op, operand) : undefined
    if (testsPresence(affirmed)) put(affirmed, to === affirmed)
    else if (takesDuration(to)) put(to, takesDuration(op) ? operand : '7d')
    else if (dated && takesDay(to)) put(to, dayOperand(to, day ?? (/^\d{4}-\d\d-\d\d/.exec(text)?.[0] ?? '')))
    else if (takesList(to) && Array.isArray(operand)) put(to, operand)
    else put(to, parseOperand(testsPresence(op) || takesDuration(op) ? '' : text, to, kind, operand))
  }

  function pick(choice: Suggestion) {
    const earlier = takesList(op) ? [operand ?? []].flat() : undefined
    draft.edit((t) => setSuggested(t, path, op, testsPresence(op) ? 'eq' : op, choice, earlier))
    if (!earlier) done()
  }

  function addBound() {
    const bound = otherBound
    draft.edit((t) => setBeside(t, path, bound, ''))
    shown = bound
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
  {#if !yamlOnly && !inChange && !versioned && isNumeric(op) && ((!inWhere && !('per' in condition)) || (slot.filters === 'where' && lay.length > 1))}<Sides {draft} {path} value={operatorsOf} seen={inWhere ? lay : undefined} />{/if}
  <form
    onsubmit={(e) => {
      e.preventDefault()
      done()
    }}
  >
    <b>{viewed?.noun ?? property}</b>
    {#if !yamlOnly && isEditable(op, operand)}
      <select aria-label="Comparison" value={testsPresence(op) && operand === false ? opposite + op : op} onchange={(e) => change(e.currentTarget.value)}>
        {#each offered as word (word)}
          {#if testsPresence(word)}
            {#each word === 'blank' ? [false, true] : [true, false] as is (is)}<option value={is ? word : opposite + word}>{presence(word, is)}</option>{/each}
          {:else}<option value={word}>{operators[word]}</option>{/if}
        {/each}
      </select>
      {#if takesDuration(op)}
        <Duration value={operand} put={(to) => put(op, to)} />
      {:else if dated && takesDay(op) && dayOf(op, operand) !== undefined}
        <input type="date" aria-label="Day" max="9999-12-31" value={dayOf(op, operand)} oninput={(e) => e.currentTarget.value && put(op, dayOperand(op, e.currentTarget.value))} /> <span class="quiet">UTC</span>
      {:else if Array.isArray(operand) && !isTypable(operand)}
        {#each operand as item, i (i)}<button type="button" class="button item" aria-label="Remove “{item}”" onclick={() => put(op, operand.filter((_, at) => at !== i))}>“{item}” ×</button>{/each}
      {:else if !testsPresence(op)}
        <input aria-label="Value" list="seen" value={text} placeholder={takesList(op) ? 'a, b' : viewed ? `such as ${viewed.example}` : 'value'} oninput={(e) => put(op, parseOperand((typed = e.currentTarget.value), op, kind, operand))} autocomplete="off" spellcheck="false" />
        <datalist id="seen">{#each seen?.values ?? [] as { value }, i (i)}<option value={String(value)}></option>{/each}</datalist>
      {/if}
      {#if comparesText(op) && accepted.includes('contains') && (kind === 'text' || kind === 'list' || ci !== undefined)}
        <select aria-label="Spelling" value={String(ci ?? '')} onchange={(e) => draft.edit((t) => setBeside(t, path, 'ci', e.currentTarget.value === 'true'))} disabled={operand === undefined}>
          {#if ci === undefined}<option value="">as typed</option>{/if}
          <option value="true">ignoring case</option>
          <option value="false">only this spelling</option>
        </select>
      {/if}
      {#each Object.keys(given).filter((other) => other !== op) as other (other)}
        <button type="button" class="button" onclick={() => (shown = other)}>and {compared({ [other]: given[other] })}</button>
      {/each}
      {#if dated && takesDay(op) && operand && !(otherBound in given)}<button type="button" class="button" onclick={addBound}>{op === 'after' ? 'Add an end' : 'Add a start'}</button>{/if}
    {:else}
      <span>Edit this comparison in the YAML.</span>
    {/if}
    {#if inWhere}<button type="button" class="button" onclick={takeAway}>Remove</button>{/if}
    <button class="button">Done</button>
    {#if choices.length && !yamlOnly && isEditable(op, operand)}
      <p class="quiet" role="group" aria-label="Suggested values">
        Suggested values:
        {#each choices as choice, i (i)}
          <button type="button" class="button" class:spelled={choice.count} title={choice.count ? choice.spellings.map((s) => `“${s}”`).join(', ') : undefined} onclick={() => pick(choice)}><span class="one-line">{String(choice.spellings[0])}</span>{#if choice.count}{' '}<span class="quiet">{choice.spellings.length} spellings, seen {number(choice.count)} times</span>{/if}</button>
        {/each}
      </p>
    {:else if seen}<p class="quiet">Values seen: {values(seen)}</p>
    {:else if loading}<p class="quiet" aria-busy="true">Looking for values…</p>{/if}
    {#if caveat}<p class="quiet">{caveat}</p>{/if}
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
  p .spelled {
    max-width: 360px;
  }
  .item {
    white-space: pre;
  }
</style>
