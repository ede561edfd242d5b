// Reads and edits the operators of one comparison in a definition's YAML.

import { type Mapping, isMapping, type Path, plain, read, rename, set } from './text'

const numeric = ['gte', 'gt', 'lte', 'lt', 'between']
const textual = ['contains', 'not_contains', 'starts_with', 'ends_with', 'matches', 'before', 'after']
const lists = ['in', 'not_in', 'includes_any', 'includes_all', 'between']
const relative = ['within_last', 'within_next', 'more_than_ago']

const forCounts = ['eq', 'neq', 'in', 'not_in', ...numeric]
const forNumbers = [...forCounts, 'exists']
const forFixedValues = [...forNumbers, 'blank', ...textual, 'includes', 'includes_any', 'includes_all']
const all = [...forFixedValues, ...relative]
const forDates = ['after', 'before', ...relative, 'blank']

const subjects = [
  'trait',
  'changed',
  'context',
  'session',
  'attribute',
  'sum',
  'avg',
  'min',
  'max',
  'distinct',
  'first',
  'last',
]
const sessionNumbers = ['events', 'pages', 'number', 'duration', 'age', 'idle']

export const isNumeric = (op: string): boolean => numeric.includes(op)
export const takesList = (op: string): boolean => lists.includes(op)
export const takesDuration = (op: string): boolean => relative.includes(op)
export const takesDay = (op: string): boolean => op === 'before' || op === 'after'
export const testsPresence = (op: string): boolean => op === 'exists' || op === 'blank'
export const comparesText = (op: string): boolean =>
  !testsPresence(op) && !takesDay(op) && !takesDuration(op) && !isNumeric(op)

/**
 * Returns those of the accepted operators that a menu offers. The others invite mistakes: `exists` takes an empty
 * text for a value, and ordering compares dates as text.
 */
export function advisable(accepted: string[], dated: boolean): string[] {
  if (dated && accepted.includes('after')) return accepted.filter((op) => forDates.includes(op))
  return accepted.filter((op) => op !== 'exists' || !accepted.includes('blank'))
}

/** The operators that `version: true` applies to. */
export const forVersions = forNumbers

/** Returns the key that names what a condition compares, such as `trait` or `sum`. */
export const subjectOf = (condition: Mapping): string | undefined => subjects.find((key) => key in condition)

/** Returns the operators that the server accepts in a condition. An empty condition stands for a `where` filter. */
export function operatorsFor(condition: Mapping): string[] {
  switch (subjectOf(condition)) {
    case 'distinct':
      return forCounts
    case 'sum':
    case 'avg':
    case 'min':
    case 'max':
      return forNumbers
    case 'changed':
    case 'first':
    case 'last':
      return forFixedValues
    case 'session':
      return sessionNumbers.includes(String(condition.session)) ? forNumbers : forFixedValues
    default:
      return all
  }
}

/** Returns the operators of a comparison with their operands. A bare value means `eq`, a bare list `in`. */
export function operatorsOf(comparison: unknown): Mapping {
  if (comparison === undefined || comparison === null) return {}
  if (Array.isArray(comparison)) return { in: comparison }
  if (!isMapping(comparison)) return { eq: comparison }
  return Object.fromEntries(Object.entries(comparison).filter(([key]) => key === 'ref' || all.includes(key)))
}

/** Reports whether the controls can show an operand and read it back unchanged. */
export function isEditable(op: string, operand: unknown): boolean {
  const rounded = (item: unknown) => Number.isInteger(item) && !Number.isSafeInteger(item)
  return op !== 'ref' && [operand].flat().every((item) => !isMapping(item) && !rounded(item))
}

/** Reports whether a text field can show the items of a list, separated by commas, and read them back unchanged. */
export const isTypable = (items: unknown[]): boolean =>
  items.every((item) => /^[^,\s]([^,]*[^,\s])?$/.test(String(item)))

/** Reports whether a comparison has a key that the controls cannot show and that changes how its operands are read. */
export function needsYaml(comparison: unknown): boolean {
  return isMapping(comparison) && ['some', 'yearly', 'tz'].some((key) => key in comparison)
}

/** Returns the operands that some seen values suggest: the values, the members of lists, or the sections of paths. */
export function suggestions(op: string, seen: unknown[]): unknown[] {
  let found: unknown[] = []
  if (['eq', 'neq', 'in', 'not_in', 'contains', 'not_contains', 'ends_with'].includes(op) || testsPresence(op))
    found = seen
  else if (op.startsWith('includes')) found = seen.flat()
  else if (op === 'starts_with') found = seen.map((v) => /^\/[^/]+\//.exec(String(v))?.[0] ?? v)
  const fits = (v: unknown) =>
    (textual.includes(op) ? typeof v === 'string' : typeof v !== 'object') &&
    isEditable(op, v) &&
    String(v).trim() !== ''
  return [...new Set(found.filter(fits))].slice(0, 8)
}

export const formatOperand = (operand: unknown): string => [operand ?? ''].flat().join(', ')

/**
 * Reads typed text as the operand of op. kind is the property's type in recent events, if known, or `version`.
 * Text values of the previous operand stay text, even if they look like numbers.
 */
export function parseOperand(text: string, op: string, kind?: string, previous?: unknown): unknown {
  const parse = (item: string) =>
    parseValue(item, op, kind !== 'version' && [previous].flat().includes(item.trim()) ? 'text' : kind)
  if (!takesList(op)) return parse(text)
  return text
    .split(',')
    .map(parse)
    .filter((item) => item !== '')
}

// Postal codes, long IDs and text such as "1e5" would change if they were read as numbers.
const decimal = /^-?(0|[1-9]\d{0,14})?(\.\d+)?$/

function parseValue(typed: string, op: string, kind?: string): unknown {
  const text = typed.trim()
  if (textual.includes(op) || kind === 'version' || (kind === 'text' && !isNumeric(op))) return text
  if (/\d/.test(text) && decimal.test(text)) return Number(text)
  return text === 'true' || text === 'false' ? text === 'true' : text
}

/** Replaces operator `from` of the comparison at path, and keeps its other operators and options. */
export function setOperator(yaml: string, path: Path, from: string, to: string, operand: unknown): string {
  const comparison = plain(read(yaml), path)
  const onlyOperator = !isMapping(comparison) || Object.keys(comparison).every((key) => key === from)
  if (onlyOperator) return set(yaml, path, to === 'eq' ? operand : { [to]: operand })
  return set(rename(yaml, path, from, to), [...path, to], operand)
}

/** Sets a key beside the operators of the comparison at path, which may be written as a bare value. */
export function setBeside(yaml: string, path: Path, key: string, value: unknown): string {
  const comparison = plain(read(yaml), path)
  if (isMapping(comparison)) return set(yaml, [...path, key], value)
  return set(yaml, path, { ...operatorsOf(comparison), [key]: value })
}

/** Reports whether a filter can be added to a condition, which a CEL expression in `where` rules out. */
export const acceptsFilter = ({ where }: Mapping): boolean => !where || (isMapping(where) && !('cel' in where))

/** The keys that hold filters: `where` on an event's properties, `some` on the fields of a list's rows. */
export type Filters = 'where' | 'some'

/** Adds a filter on a property to the condition at path, unless it has one. */
export function addFilter(yaml: string, path: Path, property: string, key: Filters = 'where'): string {
  const filters = plain(read(yaml), [...path, key])
  if (!isMapping(filters) || Object.keys(filters).length === 0) {
    return set(yaml, [...path, key], { [property]: { blank: false } })
  }
  return Object.hasOwn(filters, property) ? yaml : set(yaml, [...path, key, property], { blank: false })
}
