// The node's findings as sentences, each at the line of the builder that it concerns.

import { isMap, isNode, isScalar, isSeq } from 'yaml'
import { sentence } from '../words'
import type { Finding } from './draft.svelte'
import { type Path, read } from './text'

/** Returns a message and its remedy as plain sentences. */
export function inWords({ message, remedy }: Pick<Finding, 'message' | 'remedy'>): string {
  const subject = message.replace(/^(audience|attribute|entity|cap) "[^"]*" (?=has|is|can|reads|uses)/, 'this $1 ')
  const advice = remedy?.replace(/, as in (goal|holdout): \{[^}]*\}/, ' under “Add a setting”')
  return `${sentence(subject.replace('usher lift reports', 'the lift report shows'))} ${sentence(advice)}`.trim()
}

/** Returns the path of the value at which a finding points. It is empty for the definition as a whole. */
export function pathOf(text: string, { line, column = 1 }: Finding): Path {
  if (!line) return []
  const lines = text.split('\n')
  const before = [...lines.slice(0, line - 1), [...(lines[line - 1] ?? '')].slice(0, column - 1).join('')]
  const offset = before.join('\n').length
  const holds = (node: unknown) => isNode(node) && !!node.range && node.range[0] <= offset && offset < node.range[1]
  const descend = (node: unknown): Path => {
    if (isSeq(node)) {
      const i = node.items.findIndex(holds)
      return i < 0 ? [] : [i, ...descend(node.items[i])]
    }
    const pair = isMap(node) ? node.items.find((p) => holds(p.key) || holds(p.value)) : undefined
    return pair && isScalar(pair.key) ? [String(pair.key.value), ...descend(pair.value)] : []
  }
  return descend(read(text).contents)
}

/** Returns the longest of some paths that leads to a finding's. */
export const nearestPath = (paths: Path[], { path = [] }: Finding): Path | undefined =>
  paths.filter((p) => p.every((key, i) => key === path[i])).sort((a, b) => b.length - a.length)[0]
