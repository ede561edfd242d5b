// Offers the spellings of one value as one choice. The node says which texts belong together.

import type { Property } from '../catalog'
import { isTypable, setBeside, setOperator } from './comparison'
import type { Path } from './text'

export interface Suggestion {
  /** The most frequent first. */
  spellings: unknown[]
  /** How many recent events have any of them. It is known only if there are several. */
  count?: number
}

const asList: Record<string, string> = { eq: 'in', neq: 'not_in', includes: 'includes_any' }
const ofWholeValues = [...Object.entries(asList).flat(), 'exists', 'blank']

/** Joins the suggested values that are spellings of each other, for an operator that compares whole values. */
export function withSpellings(op: string, values: unknown[], seen?: Property): Suggestion[] {
  const groups = ofWholeValues.includes(op) ? (seen?.spelled ?? []) : []
  const found = values.map((value) => groups.find((group) => group.spellings.includes(value as string)))
  return values.flatMap((value, i) => {
    const group = found[i]
    if (!group) return [{ spellings: [value] }]
    return found.indexOf(group) === i ? [group] : []
  })
}

/** Returns the spellings that remain different if case is ignored. */
function beyondCase(spellings: unknown[]): unknown[] {
  const folded = spellings.map((spelling) => String(spelling).toLowerCase())
  return spellings.filter((_, i) => folded.indexOf(folded[i]!) === i)
}

/**
 * Makes operator `from` of the comparison at path match a suggestion, as `op`. A list keeps its earlier items.
 * Ignoring case also covers the spellings that nobody has sent yet.
 */
export function setSuggested(
  yaml: string,
  path: Path,
  from: string,
  op: string,
  { spellings }: Suggestion,
  earlier?: unknown[],
): string {
  const needed = beyondCase(spellings)
  const items = [...new Set([...(earlier ?? []), ...needed])]
  const single = !earlier && (!asList[op] || (items.length === 1 && isTypable(items)))
  const to = single ? op : (asList[op] ?? op)
  const text = setOperator(yaml, path, from, to, single ? items[0] : items)
  return needed.length < spellings.length ? setBeside(text, path, 'ci', true) : text
}
