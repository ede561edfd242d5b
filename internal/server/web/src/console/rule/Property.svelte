<script lang="ts">
  import { onMount } from 'svelte'
  import { type Attribute, listAttributes } from '../attributes/list'
  import type { Property } from '../catalog'
  import Loading from '../Loading.svelte'
  import { byName, type Properties, values } from './catalog.svelte'
  import Picker from './Picker.svelte'
  import { factorsOf, isFactor, product } from './product'
  import { aggregates, keyIn, type Slot } from './sentence'
  import { storedTraits } from './stored'
  import type { Mapping, Path } from './text'

  interface Props {
    scope: string
    slot: Slot
    condition: Mapping
    properties: Properties
    choose: (path: Path, to: unknown) => void
  }

  /** Picks the property, trait or attribute that a condition or value reads. */
  let { scope, slot, condition, properties, choose }: Props = $props()

  const session: [string, string][] = [
    ['pages', 'page views'],
    ['events', 'all events'],
    ['number', '1 for the first session'],
    ['entry.page', ''],
    ['entry.referrer', ''],
    ['campaign.source', ''],
    ['campaign.medium', ''],
    ['campaign.name', ''],
    ['device.type', ''],
  ]
  let attributes = $state.raw<Attribute[]>([])
  let stored = $state.raw<Property[]>([])
  let loading = $state(false)
  let trouble = $state('')

  const key = $derived(slot.kind === 'factor' ? keyIn(condition, aggregates)! : slot.key)
  const factors = $derived(factorsOf(condition[key]))
  const options = $derived.by((): [string, string][] => {
    if (key === 'session') return session
    if (key === 'attribute') return attributes.filter((a) => a.scope === scope).map((a) => [a.name, a.title])
    const wanted = 'some' in condition ? 'list' : ['sum', 'avg', 'min', 'max'].includes(key) ? 'number' : ''
    const known = [...new Map([...properties, ...[...byName(stored)].filter(([name]) => !properties.has(name))])]
    const people: [string, string][] =
      scope && ['distinct', 'per'].includes(key) ? [['context.actor', 'the user who did it']] : []
    const found = known
      .filter(([name]) => !factors || isFactor(name))
      .sort(([, a], [, b]) => Number(b.kind === wanted) - Number(a.kind === wanted))
      .map(([name, p]): [string, string] => [name, values(p)])
    return [...people, ...found]
  })

  async function load(signal: AbortSignal) {
    loading = true
    try {
      if (key === 'attribute') attributes = await listAttributes()
      if (key === 'trait' || key === 'changed') stored = await storedTraits(scope, signal)
    } catch (error) {
      trouble = (error as Error).message
    }
    loading = false
  }

  onMount(() => {
    const ended = new AbortController()
    void load(ended.signal)
    return () => ended.abort()
  })

  function take(name: string) {
    if (!factors) choose([...slot.path, key], name)
    else choose([...slot.path, key], slot.kind === 'factor' ? product(factors[0], name) : product(name, factors[1]))
  }
</script>

<Picker
  label="Property"
  action="Done"
  {options}
  value={factors ? slot.text : String(condition[key] ?? '')}
  pattern={factors && '[A-Za-z_]\\w*'}
  choose={take}
/>
{#if loading}<Loading what="Loading names" />{/if}
{#if key === 'attribute'}
  <p class="quiet">{trouble} <a href="#/attributes">Manage attributes</a>; your draft is kept.</p>
{/if}

<style>
  p {
    padding: 4px 10px;
  }
  a {
    text-decoration: underline;
  }
</style>
