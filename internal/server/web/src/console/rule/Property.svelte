<script lang="ts">
  import { onMount } from 'svelte'
  import { type Attribute, listAttributes } from '../attributes/list'
  import { type Properties, values } from './catalog.svelte'
  import Picker from './Picker.svelte'
  import { factorsOf, isFactor, product } from './product'
  import { aggregates, keyIn, type Slot } from './sentence'
  import type { Mapping, Path } from './text'

  interface Props {
    slot: Slot
    condition: Mapping
    properties: Properties
    choose: (path: Path, to: unknown) => void
  }

  /** Picks the property, trait or attribute that a condition or value reads. */
  let { slot, condition, properties, choose }: Props = $props()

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
  let trouble = $state('')

  const key = $derived(slot.kind === 'factor' ? keyIn(condition, aggregates)! : slot.key)
  const factors = $derived(factorsOf(condition[key]))
  const options = $derived.by((): [string, string][] => {
    if (key === 'session') return session
    if (key === 'attribute') return attributes.map((a) => [a.name, a.title])
    const wanted = 'some' in condition ? 'list' : ['sum', 'avg', 'min', 'max'].includes(key) ? 'number' : ''
    return [...properties]
      .filter(([name]) => !factors || isFactor(name))
      .sort(([, a], [, b]) => Number(b.kind === wanted) - Number(a.kind === wanted))
      .map(([name, p]) => [name, values(p)])
  })

  onMount(async () => {
    if (key !== 'attribute') return
    try {
      attributes = await listAttributes()
    } catch (error) {
      trouble = (error as Error).message
    }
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
  value={slot.text === '…' ? '' : slot.text}
  pattern={factors && '[A-Za-z_]\\w*'}
  choose={take}
/>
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
