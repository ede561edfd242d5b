import { type Document, isMap, isSeq, stringify } from 'yaml'
import { at, isMapping, type Path, plain } from './text'

/** A rule as a sentence, whose words know where in the YAML they stand. */

export type Kind = 'names' | 'count' | 'window' | 'value' | 'property' | 'duration' | 'group' | 'audience' | 'member' | 'more'

/** A word that can be changed. Path is that of the mapping it stands in. */
export interface Slot {
  kind: Kind
  text: string
  path: Path
  key: string // the word of the language, such as within
  property?: string // set for a where filter, whose key is filterKey(property)
}

export interface Line {
  depth: number
  join: string // and, or; empty for the first
  path: Path
  parts: (string | Slot)[]
  order?: number // of the condition, as the node counts them
  step?: number // of a sequence, from 1
  yaml?: string // what the sentence cannot say
  may: string[] // what can be added: where, count, within, since
}

type Plain = Record<string, unknown>

const groups = ['all', 'any', 'none']
const aggregates: Record<string, string> = { sum: 'sum of', avg: 'average', min: 'minimum', max: 'maximum', distinct: 'distinct count of', first: 'first', last: 'last' }
const calls: Record<string, string> = { event: 'performed', page: 'viewed the page', screen: 'viewed the screen', type: 'sent a call of type' }
const lifecycle: [string, string, string][] = [
  ['hold_for', 'Users enter after matching for', ''],
  ['linger', 'Members stay for', 'after they stop matching'],
  ['cooldown', 'Users cannot re-enter for', ''],
]

/** What stands between the first condition and the last. */
export function sentence(doc: Document): Line[] {
  const lines: Line[] = []
  const of = new Writer(doc, lines)
  const when = at(doc, ['when'])
  if (isMap(when) && when.items.length) of.condition(['when'], 0, '')
  return lines
}

/** What a definition says of when people enter and leave, beside the rule. */
export function lives(doc: Document): Line[] {
  return lifecycle
    .filter(([key]) => at(doc, [key]) !== undefined)
    .map(([key, before, after]) => ({ depth: 0, join: '', path: [key], parts: [before, slot('duration', span(plain(doc, [key])), [], key), after], may: [] }))
}

/** Which words of a sentence are others now, as long as it has the same conditions. */
export function changes(before: Document, after: Document): string[] {
  const words = (doc: Document) => new Map([...sentence(doc), ...lives(doc)].flatMap((l) => l.parts.flatMap((p) => (typeof p === 'string' ? [] : [[`${l.path.join('.')} ${p.key}`, p.text] as const]))))
  const [was, is] = [words(before), words(after)]
  if (was.size !== is.size || [...is.keys()].some((at) => !was.has(at))) return []
  return [...is].flatMap(([at, text]) => (was.get(at) === text ? [] : [`${text} instead of ${was.get(at)}`]))
}

/** The slot key of a where filter. The prefix keeps a property named `count` apart from the keyword. */
export const filterKey = (property: string): string => `where.${property}`

const slot = (kind: Kind, text: string, path: Path, key: string): Slot => ({ kind, text, path, key })

class Writer {
  #order = 0
  constructor(
    readonly doc: Document,
    readonly lines: Line[],
  ) {}

  condition(path: Path, depth: number, join: string) {
    const written = plain(this.doc, path) ?? {}
    const c = isMapping(written) ? written : {}
    const order = this.#order++
    const line = (parts: Line['parts'], may: string[] = []) => this.lines.push({ depth, join, path, parts, order, may: may.filter((key) => !(key in c)) })
    const word = Object.keys(c)[0] ?? ''
    const group = groups.find((g) => g in c)
    if (group && isSeq(at(this.doc, [...path, group]))) {
      const top = group === 'all' && path.length === 1
      if (!top) line(['match', slot('group', group, path, group), 'of these conditions'])
      const members = c[group] as unknown[]
      members.forEach((_, i) => this.condition([...path, group, i], top ? depth : depth + 1, i === 0 ? (top ? join : '') : group === 'all' ? 'and' : 'or'))
    } else if (computed(c)) {
      this.lines.push({ depth, join, path, parts: [], order, yaml: stringify(written, { lineWidth: 0 }).trimEnd(), may: [] })
    } else if (word in calls || 'event' in c || 'page' in c) {
      line(this.#did(c, path), ['count', 'where', 'within', 'since'])
    } else if (Object.keys(c).some((key) => key in aggregates)) {
      line(this.#aggregate(c, path), ['where', 'within', 'since'])
    } else if ('sequence' in c && isSeq(at(this.doc, [...path, 'sequence']))) {
      line(['completed this sequence', ...this.#window(c, path)])
      this.#steps((c.sequence as unknown[]).map((step) => (isMapping(step) ? step : {})), [...path, 'sequence'], depth)
    } else if ('trait' in c || 'session' in c || 'context' in c) {
      const key = 'trait' in c ? 'trait' : 'session' in c ? 'session' : 'context'
      const before = { trait: 'have a trait', session: 'have a session property', context: 'have a latest context field' }[key]
      line([before, slot('property', String(c[key] || '…'), path, key), 'that', slot('value', compared(without(c, key)), path, '')])
    } else if ('audience' in c) {
      line([slot('member', c.is === 'not_member' ? 'are not in' : 'are in', path, 'is'), slot('audience', String(c.audience || '…'), path, 'audience')])
    } else {
      this.lines.push({ depth, join, path, parts: [], order, yaml: stringify(written, { lineWidth: 0 }).trimEnd(), may: [] })
      this.#inner(c)
    }
  }

  /** Passes over what a condition joins that the sentence does not show. */
  #inner(c: Plain) {
    const inner = [c.not, c.held, (c.at_least as Plain | undefined)?.of, ...groups.map((g) => c[g])].flat()
    for (const one of inner) {
      if (one && typeof one === 'object') {
        this.#order++
        this.#inner(one as Plain)
      }
    }
  }

  #window(c: Plain, path: Path): Line['parts'] {
    const text = window(c.within)
    const short = text.replace(/^within /, '')
    return short === text ? [slot('window', text, path, 'within')] : ['within', slot('window', short, path, 'within')]
  }

  #did(c: Plain, path: Path): Line['parts'] {
    const call = Object.keys(calls).find((k) => k in c) ?? 'event'
    const never = times(c.count) === 'never'
    const parts: Line['parts'] = [never ? ({ event: 'did not perform', page: 'did not view the page', screen: 'did not view the screen' }[call] ?? 'did not send a call of type') : calls[call]!, slot('names', names(c[call]), path, call)]
    if ('count' in c) parts.push(slot('count', times(c.count), path, 'count'))
    parts.push(...this.#where(c, path), ...this.#window(c, path), ...this.#since(c, path))
    return parts
  }

  #aggregate(c: Plain, path: Path): Line['parts'] {
    const key = Object.keys(c).find((k) => k in aggregates)!
    const rest = without(c, key, 'of', 'where', 'within', 'since')
    return [`have ${key === 'avg' ? 'an' : 'a'} ${aggregates[key]}`, slot('property', String(c[key] || '…'), path, key), 'in', slot('names', names(c.of), path, 'of'), ...this.#where(c, path), 'that', slot('value', compared(rest), path, ''), ...this.#window(c, path), ...this.#since(c, path)]
  }

  #since(c: Plain, path: Path): Line['parts'] {
    return 'since' in c ? ['since the last', slot('names', names(c.since), path, 'since')] : []
  }

  #where(c: Plain, path: Path): Line['parts'] {
    if (typeof c.where === 'string') return ['where', c.where]
    if (c.where && typeof c.where === 'object' && 'cel' in c.where) return ['where', String((c.where as Plain).cel)]
    return Object.entries((c.where ?? {}) as Plain).flatMap(([name, value], i) => [i ? 'and' : 'where', { ...slot('value', `${name} ${compared(value)}`, path, filterKey(name)), property: name }])
  }

  #steps(steps: Plain[], path: Path, depth: number) {
    steps.forEach((step, i) => {
      const here = [...path, i]
      const absent = 'absent' in step
      const key = absent ? 'absent' : (Object.keys(calls).find((k) => k in step) ?? 'event')
      const parts: Line['parts'] = [...(absent ? ['then no'] : []), slot('names', names(step[key]), here, key), ...this.#where(step, here)]
      if (absent) parts.push('for', slot('duration', span(step.for), here, 'for'))
      else if ('within' in step) parts.push('within', slot('duration', span(step.within), here, 'within'))
      if (step.as) parts.push(`(${String(step.as)})`)
      this.lines.push({ depth, join: '', path: here, parts, step: i + 1, may: ['where'].filter((k) => !(k in step)) })
    })
  }
}

/** Whether a condition has `per` or a formula. The builder has no controls for them, so it shows the YAML. */
const computed = (c: Plain): boolean => 'per' in c || Object.keys(aggregates).some((key) => isMapping(c[key]))

const without = (c: Plain, ...keys: string[]): Plain => Object.fromEntries(Object.entries(c).filter(([k]) => !keys.includes(k)))

export function names(v: unknown): string {
  if (Array.isArray(v)) return listed(v.map(String), 'or') || '…'
  if (v && typeof v === 'object') return names(Object.entries(v).find(([k]) => k in calls)?.[1]) + ('where' in v ? ' …' : '')
  return v === null || v === undefined || v === '' ? '…' : String(v)
}

export const listed = (all: string[], last: string): string => (all.length < 2 ? all.join('') : `${all.slice(0, -1).join(', ')} ${last} ${all[all.length - 1]}`)

export function times(count: unknown): string {
  if (typeof count === 'number') return count === 0 ? 'never' : often(count) + ' or more'
  const [[op, n] = ['', 0], ...more] = Object.entries((count ?? {}) as Record<string, number>)
  if (more.length) return compared(count)
  if ((op === 'eq' && n === 0) || (op === 'lt' && n === 1) || (op === 'lte' && n === 0)) return 'never'
  if (op === 'gte') return often(n) + ' or more'
  if (op === 'lte') return 'at most ' + often(n)
  return op === 'eq' ? 'exactly ' + often(n) : compared(count)
}

const often = (n: number): string => (n === 1 ? 'once' : `${n} times`)

export function window(within: unknown): string {
  if (within === undefined || within === 'session') return 'in this session'
  if (within === 'lifetime') return 'at any time'
  if (isMapping(within) && 'this' in within) return `in this calendar ${String(within.this)}${zone(within.tz)}`
  if (within && typeof within === 'object') return `in this session, within ${span((within as Plain).last)}`
  return 'within ' + span(within)
}

function zone(tz: unknown): string {
  if (isMapping(tz)) return ` in the zone of trait ${String(tz.trait)} (else ${String(tz.else ?? 'UTC')})`
  return tz ? ` in ${String(tz)}` : ''
}

const units: Record<string, string> = { d: 'day', h: 'hour', m: 'minute', s: 'second', ms: 'millisecond' }

/** A duration of the language in words: 1h30m is "1 hour 30 minutes". */
export function span(v: unknown): string {
  if (typeof v === 'number') return `${v} second${v === 1 ? '' : 's'}`
  const parts = [...String(v ?? '').matchAll(/(\d+)(ms|[dhms])/g)]
  return parts.length ? parts.map(([, n, u]) => `${n} ${units[u!]}${n === '1' ? '' : 's'}`).join(' ') : '…'
}

export const operators: Record<string, string> = {
  eq: 'is', neq: 'is not', in: 'is one of', not_in: 'is none of', gte: 'is at least', gt: 'is greater than', lte: 'is at most', lt: 'is less than', between: 'is between',
  contains: 'contains', not_contains: 'does not contain', starts_with: 'starts with', ends_with: 'ends with', matches: 'matches', exists: 'is set',
  before: 'is before', after: 'is after', within_last: 'is within the last', within_next: 'is within the next', more_than_ago: 'is more than … ago', includes: 'includes', includes_any: 'includes one of', includes_all: 'includes all of',
}

/** What a value must be, as it follows on its name. */
export function compared(v: unknown): string {
  if (Array.isArray(v)) return 'is ' + listed(v.map(String), 'or')
  if (v === null || v === undefined) return '…'
  if (typeof v !== 'object') return `is ${String(v)}`
  const { some, count, version, yearly, tz, ...rest } = v as Plain
  if (some !== undefined) return rows(some, count)
  const words = Object.entries(rest).map(([op, operand]) => {
    const text = operator(op, operand)
    return yearly && op.startsWith('within_') ? text.replace(/^is/, 'has an anniversary') + zone(tz) : text
  })
  return (words.join(' and ') || '…') + (version ? ' as a version' : '')
}

/** Describes `some` and the `count` beside it. */
function rows(fields: unknown, count: unknown): string {
  let text = count === undefined ? 'has a row' : `has a number of rows that ${compared(count)}`
  if (typeof count === 'number') text = count === 0 ? 'has no row' : `has ${count} or more rows`
  const tests = Object.entries(isMapping(fields) ? fields : {}).map(([name, value]) => `${name} ${compared(value)}`)
  return tests.length ? `${text} (where ${tests.join(' and ')})` : text
}

function operator(op: string, v: unknown): string {
  if (op === 'exists') return v === false ? 'is not set' : 'is set'
  if (op === 'ref') return `is the same as ${String(v)}`
  if (op === 'in' && Array.isArray(v)) return 'is ' + listed(v.map(String), 'or')
  const text = Array.isArray(v) ? listed(v.map(String), op === 'between' || op === 'includes_all' ? 'and' : 'or') : v && typeof v === 'object' ? compared(v) : String(v ?? '…')
  if (op === 'more_than_ago') return `is more than ${span(v)} ago`
  if (op === 'within_last') return `is within the last ${span(v)}`
  if (op === 'within_next') return `is within the next ${span(v)}`
  return `${operators[op] ?? op} ${text}`
}
