// The node's findings as sentences, each at the line of the builder that it concerns.

import { isMap, isNode, isScalar, isSeq } from 'yaml'
import { sentence } from '../words'
import { cartEventsOf, isCartContents } from './cart'
import type { Finding } from './draft.svelte'
import { readsCart } from './prices'
import type { RecordedFinding } from './recorded'
import { isMapping, type Path, plain, read } from './text'

/** The node's findings name YAML keys. These replacements name the console's controls, in this order. */
const rewordings: [RegExp, string][] = [
  [/^carried data is stored.*/s, ''],
  [/^.*\neach costs NATS memory.*/s, ''],
  [/^(audience|attribute|entity|cap) "[^"]*" (?=has|is|can|reads|uses)/, 'this $1 '],
  [/^without within.* the (\S+), which ends (\S+).*/s, 'this resets $2 after the $1’s last event\nset a time window'],
  [/^hold_for is (\S+), .* at most (\S+):.*/s, 'this matches for only $2\nset a time window longer than the $1 delay'],
  [/^field ("\w+") covers only.*/s, '$1 is empty after a visit\ngive it a time window, such as 1 day'],
  [/^this covers only the open.*/s, 'this excludes people only during their visit\nset a longer time window'],
  [
    /^.*true for (users|guests) without any history.*/s,
    'every new visitor would enter\nadd an event or a trait that they need',
  ],
  [/^write \{user: known\}$/m, 'replace it with the condition “is a known user”'],
  [/^write \{user: anonymous\}$/m, 'replace it with the condition “is an anonymous visitor”'],
  [/write lasts: beside.*|to keep it true, write lasts.*/, 'select “Set how long it matches” in the ⋯ menu'],
  [/write within: beside the sequence.*/, 'set a time window for the whole sequence in the ⋯ menu'],
  [
    /^event: "\*" matches only track calls.*/s,
    'people who only view pages or screens count as inactive\nalso require that they viewed no page and no screen',
  ],
  [/^if they must have had it, add .*/m, 'if they must have had it, add that event as a condition'],
  [/; `usher test` shows its timeline/, ''],
  [/^numbers are IEEE.*/, 'this number is too long to compare exactly'],
  [/usher lift reports(.*\nadd one now), as in .*\}/, 'the lift report shows$1 under “Add a setting”'],
  [/anybody with a public key.* reads (\S+),.*/, 'a stranger could change $1 and get the messages'],
  [/^enter_during stays closed/, 'the sending hours never begin'],
  [/while enter_during is closed/, 'outside the sending hours'],
  [/the hours of channel/, 'the sending hours of channel'],
  [/use `usher destinations pause` instead.*/, 'select Pause on the campaign’s page instead'],
  [/become dead letters/, 'fail'],
  [/\b(?:map|data)\.([\w.]*\w)(?=.*\n(?:add|remove|carry) )/g, '“$1”'],
  [/^add (mode: trigger|on_exit).*/m, 'choose the mode Trigger'],
  [/the transitions of (.*)\nadd users: known.*/, 'messages to $1\nselect “Skip anonymous users”'],
  [/^add it to carry.*/m, 'add it to the audience with “carry data”'],
  [/^add new_entries_only.*/m, 'in the audience, select “Count new entries only” in the cap’s ⋯ menu'],
  [/from the absent step to hold_for/, 'to the audience’s setting “delay entry”'],
  [/^add on_change.*/m, 'in the audience, select “Send again when it changes” in the ⋯ menu'],
  [/^add trusted_only.*/m, 'in the audience, select “Protect as an address” in the ⋯ menu'],
  [/^remove from_pages.*/m, 'in the audience, select “Ignore traits set by browsers” in the ⋯ menu'],
]

type Said = Pick<Finding, 'message' | 'remedy'>

function reworded({ message, remedy = '' }: Said): [problem: string, advice: string] {
  const text = rewordings.reduce((text, [from, to]) => text.replace(from, to), `${message}\n${remedy}`)
  const [problem, ...advice] = text.split('\n')
  return [sentence(problem), sentence(advice.join('\n'))]
}

/** Returns a message and its remedy as plain sentences, or '' for a note that asks for no action. */
export const inWords = (finding: Said): string => reworded(finding).join(' ').trim()

/** Matches advice to write YAML, or to run a command. */
const technical = /[{`]|\b[a-z]+_[a-z_]+:|\b(?:add|write|set|with|use|or)(?: the)? [a-z]+:/i

/** Returns what the builder says of a finding, and the technical advice that it keeps one step below. */
export function forBuilder(finding: RecordedFinding): { words: string; details?: string } {
  const [problem, advice] = reworded(finding)
  if (finding.problem && finding.problem !== finding.message) {
    const exact = /\bci: false/.test(advice) ? 'If only this spelling is meant, select “only this spelling”.' : ''
    const words = [`${finding.problem}.`, sentence(finding.edit?.history), exact].filter(Boolean).join(' ')
    return { words, details: `${problem} ${advice}` }
  }
  const hidden = finding.severity !== 'error' && technical.test(advice)
  return hidden ? { words: problem, details: advice } : { words: `${problem} ${advice}`.trim() }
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

/** Reports whether a finding only states how many events a template's cart can count, which no shopper comes near. */
export function isCartLimit(text: string, { message, path = [] }: Finding): boolean {
  if (!/^the sum over \S+ is exact up to/.test(message)) return false
  const doc = read(text)
  const enclosing = path.map((_, i) => plain(doc, path.slice(0, i + 1)))
  return enclosing.some(
    (value) => isMapping(value) && (!!cartEventsOf(value) || isCartContents(value) || readsCart(value)),
  )
}

/** Returns the longest of some paths that leads to a finding's. */
export const nearestPath = (paths: Path[], { path = [] }: Finding): Path | undefined =>
  paths.filter((p) => p.every((key, i) => key === path[i])).sort((a, b) => b.length - a.length)[0]
