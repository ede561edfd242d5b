// Models as the builder sees them: the columns that events reach through their ids, and the keyword `model`.

import type { Schemas } from '../api'
import type { Property } from '../catalog'
import { noun, nouns } from '../nouns'
import { operatorsOf, setOperator } from './comparison'
import { type Mapping, type Path, plain, read, remove, set } from './text'

export type Model = Pick<Schemas['ModelDetail'], 'name' | 'ids' | 'properties' | 'matches'> & {
  /** The column with a row's id. It is unknown without a sync, and before the first load. */
  key?: string
}

/** Returns a model's name with its article, such as "an account". */
export const oneOf = (model: string): string => (/^[aeio]/.test(model) ? 'an ' : 'a ') + noun(model)

/** Returns the id paths of a model that an event carries. `properties` are the names of those that it was seen with. */
export function idsOf(model: Model, event: string, properties: string[]): string[] {
  const sampled = (id: string): boolean => model.matches.some((m) => m.path === id && m.eventNames.includes(event))
  return model.ids.filter((id) => properties.includes(id) || sampled(id))
}

/** Returns the columns that an event reaches through its ids, such as `product_id.brand`. */
export function columnsOf(models: Model[], event: string, properties: string[]): Property[] {
  return models.flatMap((model) => {
    const columns = model.properties.filter((column) => column.name !== model.key)
    const below = (id: string): Property[] => columns.map((column) => ({ ...column, name: `${id}.${column.name}` }))
    return idsOf(model, event, properties).flatMap(below)
  })
}

/** Reports whether an event's path continues past an id, and so reads a model. */
export const isColumn = (models: Model[], path: string): boolean =>
  models.some((model) => model.ids.some((id) => path.startsWith(`${id}.`)))

const negations = ['neq', 'not_in', 'not_contains']

/**
 * Is `setOperator` for a column that an event reads. An unknown product has no brand, so "brand is not Acme" alone
 * would match it. A negation therefore comes with `exists: true`, and leaves with it.
 */
export function setColumnOperator(yaml: string, path: Path, from: string, to: string, operand: unknown): string {
  const before = operatorsOf(plain(read(yaml), path))
  const wasNegation = negations.includes(from) && from in before
  const isNegation = negations.includes(to)
  if (wasNegation && !isNegation && before.exists === true) {
    const othersNeedIt = negations.some((op) => op !== from && op in before)
    const unguarded = othersNeedIt ? yaml : remove(yaml, [...path, 'exists'])
    return setOperator(unguarded, path, from, to, operand)
  }
  const next = setOperator(yaml, path, from, to, operand)
  const guarded = 'exists' in operatorsOf(plain(read(next), path))
  return isNegation && !wasNegation && !guarded ? set(next, [...path, 'exists'], true) : next
}

/** Returns the trait that has a model's id, or '' if no known one is named like that. */
function idTrait(model: Model, traits: string[]): string {
  const wanted = `${model.name}id`.replace(/[-_]/g, '')
  return traits.find((trait) => trait.toLowerCase().replace(/[-_]/g, '') === wanted) ?? ''
}

/** Returns the ways to name a model's rows, by the words for them. */
function namings(model: Model, traits: string[]): [words: string, id: Mapping][] {
  const byTrait: [string, Mapping] = [oneOf(model.name), { trait: idTrait(model, traits) }]
  if (!model.ids.length) return [byTrait]
  const [shortest] = [...model.ids].sort((a, b) => a.length - b.length)
  const recent = { last: shortest, of: '', keep: 20, within: '30d' }
  return [[`${nouns(model.name)} in recent events`, recent], byTrait]
}

/** Returns the menu's conditions on current rows. */
export function rowConditions(models: Model[], traits: string[]): Mapping {
  const entries = models.flatMap((model) =>
    namings(model, traits).map(([words, id]) => [`has ${words}`, { model: model.name, id, where: {} }]),
  )
  return Object.fromEntries(entries)
}

/** Returns the menu's values that list current rows. */
export function rowValues(models: Model[], traits: string[]): Mapping {
  const entries = models.flatMap((model) =>
    namings(model, traits).map(([words, id]) => [`the columns of ${words}`, { model: model.name, id, columns: [] }]),
  )
  return Object.fromEntries(entries)
}
