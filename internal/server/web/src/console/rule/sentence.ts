import { type Document, stringify } from 'yaml'
import { noun } from '../nouns'
import { hoursText } from '../timing/hours'
import { type Zone, zoneText } from '../timing/zone'
import { cartEventsOf, isCartContents, isNotInVisit } from './cart'
import type { Filters } from './comparison'
import { dayOf } from './dates'
import { viewedField, views } from './device'
import { oneOf } from './models'
import { dropOf, readsCart } from './prices'
import { factorsOf } from './product'
import { isMapping, type Path, plain } from './text'

/** A rule as a sentence, whose words know where in the YAML they stand. */

export type Kind = 'names' | 'count' | 'window' | 'value' | 'property' | 'factor' | 'duration' | 'group' | 'aggregate' | 'audience' | 'member' | 'user' | 'period' | 'number' | 'field' | 'hours' | 'dates' | 'view' | 'columns' | 'drop' | 'more'

/** A word that can be changed. Path is that of the mapping it stands in. */
export interface Slot {
  kind: Kind
  text: string
  path: Path
  key: string // the word of the language, such as within
  filters?: Filters // set for a filter
  property?: string // of a filter, whose key is filterKey(property); without it, a filter is being added
}

export interface Line {
  depth: number
  join: string // and, or; empty for the first
  path: Path
  parts: (string | Slot)[]
  order?: number // of the condition, as the node counts them
  step?: number // of a sequence, from 1
  yaml?: string // what the sentence cannot say
  required?: boolean // it is a part of the line before, and cannot be removed
  may: string[] // the optional keys that can be added or removed
}

type Plain = Record<string, unknown>

const groups = ['all', 'any', 'none']
export const aggregates: Record<string, string> = { sum: 'sum of', avg: 'average', min: 'minimum', max: 'maximum', distinct: 'distinct count of', first: 'first', last: 'last' }
const calls: Record<string, string> = { event: 'performed', page: 'viewed the page', screen: 'viewed the screen', type: 'sent a call of type' }
const subjects: Record<string, string> = { trait: 'trait', session: 'session property', context: 'latest context field', attribute: 'attribute' }
export const users: Record<string, string> = { known: 'known users', anonymous: 'anonymous visitors' }
const eventKeys = ['where', 'within', 'since']

/** What stands between the first condition and the last. */
export function sentence(doc: Document): Line[] {
  const lines: Line[] = []
  const of = new Writer(doc, lines)
  const when = plain(doc, ['when'])
  if (isMapping(when) && Object.keys(when).length) of.condition(['when'], 0, '')
  return lines
}

/** The slot key of a filter. The prefix keeps a property named `count` apart from the keyword. */
export const filterKey = (property: string): string => `where.${property}`

export const slot = (kind: Kind, text: string, path: Path, key: string): Slot => ({ kind, text, path, key })

/** Reports whether a slot is still to be chosen. */
export const isBlank = (part: string | Slot): part is Slot => typeof part !== 'string' && part.text.endsWith('…')

export const asYaml = (value: unknown): string => stringify(value, { lineWidth: 0 }).trimEnd()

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
    const line = (parts: Line['parts'], may: string[] = []) => this.lines.push({ depth, join, path, parts, order, may })
    const call = keyIn(c, calls)
    const aggregate = keyIn(c, aggregates)
    const subject = keyIn(c, subjects)
    const group = groups.find((g) => Array.isArray(c[g]))
    const cart = cartEventsOf(c)
    const viewed = viewedField(c)
    const naming = hasOnly(c, ...rowKeys) ? namingLine(c, path, depth + 1) : undefined
    const ofProducts = productCondition(c, path)
    if (isNotInVisit(c)) {
      line(['are not in a visit'])
      this.#inner(c)
    } else if (cart) {
      line([`have a product left in their cart, counting ${cart.join(' minus ')}`, ...period(c, path)])
    } else if (naming) {
      line([`have ${oneOf(String(c.model))}`, ...rowFilters(c, path)], rowOptions(c))
      this.lines.push(naming)
    } else if (ofProducts) {
      line(ofProducts)
    } else if (group) {
      const top = group === 'all' && path.length === 1
      if (!top) line(['match', slot('group', group, path, group), 'of these conditions'])
      const members = c[group] as unknown[]
      members.forEach((_, i) => this.condition([...path, group, i], top ? depth : depth + 1, i === 0 ? (top ? join : '') : group === 'all' ? 'and' : 'or'))
    } else if (call && hasOnly(c, call, 'count', ...eventKeys, ...groupingKeys(c))) {
      line(did(c, call, path), ['count', ...eventKeys, 'per', ...groupingKeys(c).slice(1)])
    } else if (viewed && !('per' in c)) {
      const comparison = slot('value', compared(without(c, 'last', 'of', ...eventKeys)), path, '')
      line([`have ${viewed.noun} that`, comparison, 'on their last', slot('view', views[viewed.view]!, path, 'of'), ...filters(c, 'where', path), ...period(c, path)], eventKeys)
    } else if (isMapping(c.time) && hasOnly(c, 'time')) {
      line(['are now within the hours', slot('hours', hoursText(c.time), path, 'time')])
    } else if (aggregate && isPlainAggregate(without(c, ...groupingKeys(c)), aggregate)) {
      const comparison = slot('value', compared(without(c, aggregate, 'of', ...eventKeys, ...groupingKeys(c))), path, '')
      line([aggregate === 'avg' ? 'have an' : 'have a', ...aggregated(c, aggregate, path), 'that', comparison, ...grouped(c, path), ...period(c, path)], [...aggregateKeys(aggregate), ...(aggregate === 'first' || aggregate === 'last' ? [] : ['per']), ...groupingKeys(c).slice(1)])
    } else if (Array.isArray(c.sequence) && hasOnly(c, 'sequence', 'within', 'lasts')) {
      const lasts = 'lasts' in c ? ['and match for', slot('duration', span(c.lasts), path, 'lasts'), 'afterwards'] : []
      const steps = c.sequence.map((step) => (isMapping(step) ? step : {}))
      line(['completed this sequence', ...within(c, path), ...lasts], steps.some((step) => 'absent' in step) ? ['lasts'] : ['lasts', 'step'])
      this.#steps(steps, [...path, 'sequence'], depth)
    } else if ('changed' in c && hasOnly(c, 'changed', 'from', 'to', 'within')) {
      line(changed(c, path), ['from', 'to'])
    } else if (subject) {
      const start = [`have ${subject === 'attribute' ? 'an' : 'a'} ${subjects[subject]}`, slot('property', String(c[subject] || '…'), path, subject)]
      if (isMapping(c.some) && hasOnly(c, subject, 'some', 'count')) line([...start, 'with', slot('count', items(c.count), path, 'count'), ...filters(c, 'some', path)], ['some'])
      else line([...start, 'that', slot('value', compared(without(c, subject)), path, '')])
    } else if (hasOnly(c, 'user') && Object.hasOwn(users, String(c.user))) {
      line(['are', slot('user', users[String(c.user)]!, path, 'user')])
    } else if ('audience' in c && hasOnly(c, 'audience', 'is')) {
      line([slot('member', c.is === 'not_member' ? 'are not in' : 'are in', path, 'is'), slot('audience', String(c.audience || '…'), path, 'audience')])
    } else {
      this.lines.push({ depth, join, path, parts: [], order, yaml: asYaml(written), may: [] })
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

  #steps(steps: Plain[], path: Path, depth: number) {
    steps.forEach((step, i) => {
      const here = [...path, i]
      const absent = 'absent' in step
      const key = absent ? 'absent' : (keyIn(step, calls) ?? 'event')
      const parts: Line['parts'] = [...(absent ? ['then no'] : []), slot('names', names(step[key]), here, key), ...filters(step, 'where', here)]
      if (absent) parts.push('for', slot('duration', span(step.for), here, 'for'))
      else if ('within' in step) parts.push('within', slot('duration', span(step.within), here, 'within'))
      if ('count' in step) parts.push(often(Number(step.count)))
      if (step.as) parts.push(`(${String(step.as)})`)
      this.lines.push({ depth, join: '', path: here, parts, step: i + 1, may: absent || i === 0 || 'count' in step ? ['where'] : ['where', 'within'] })
    })
  }
}

/** Describes the value of an attribute or a carried field. It returns nothing for one that only YAML can show. */
export function valueWords(c: Plain, path: Path): Pick<Line, 'parts' | 'may'> | undefined {
  const [call, aggregate, subject] = [keyIn(c, calls), keyIn(c, aggregates), keyIn(c, subjects)]
  if (isCartContents(c)) return { parts: ['the products left in the cart'], may: [] }
  if ('model' in c) return rowWords(c, path)
  if (dropOf(c) !== undefined) return { parts: [`the viewed products that now cost at least ${dropOf(c)}% less`], may: [] }
  if (readsCart(c)) return { parts: ['the products left in the cart, as they are now'], may: [] }
  if (call && hasOnly(c, call, ...eventKeys)) {
    const counted = ['the number of', slot('names', names(c[call]), path, call), call === 'event' ? 'events' : call === 'type' ? 'calls' : `${call} views`]
    return { parts: [...counted, ...filters(c, 'where', path), ...period(c, path)], may: eventKeys }
  }
  if (aggregate && isPlainAggregate(c, aggregate) && hasOnly(c, aggregate, 'of', 'keep', ...eventKeys)) {
    const keep = 'keep' in c ? ['as a list of up to', slot('number', `${String(c.keep)} values`, path, 'keep')] : []
    return { parts: ['the', ...aggregated(c, aggregate, path), ...period(c, path), ...keep], may: [...aggregateKeys(aggregate), ...(aggregate === 'last' || 'keep' in c ? ['keep'] : [])] }
  }
  if (subject && hasOnly(c, subject)) return { parts: [`the ${subjects[subject]}`, slot('property', String(c[subject] || '…'), path, subject)], may: [] }
  return undefined
}

const rowKeys = ['model', 'id', 'where', 'from_pages']

/** Returns the line that says which rows a `model` reads. It returns nothing for one that only YAML can show. */
export function namingLine(c: Plain, path: Path, depth: number): Line | undefined {
  const { model, id, where = {} } = c
  if (typeof model !== 'string' || !isMapping(id) || !isMapping(where) || 'cel' in where) return undefined
  const names = [id.trait, id.first, id.last].some((name) => typeof name === 'string')
  const words = names ? valueWords(id, [...path, 'id']) : undefined
  if (!words) return undefined
  // An id is no sum or average, so its calculation cannot be chosen.
  const parts = words.parts.map((part) => (typeof part !== 'string' && part.kind === 'aggregate' ? part.text : part))
  const trust = c.from_pages ? '(also if a browser sent it)' : 'trait' in id ? '(only if a server set it)' : ''
  return { depth, join: '', path: [...path, 'id'], parts: ['identified by', ...parts, trust], may: words.may, required: true }
}

const isNamedByTrait = (c: Plain): boolean => isMapping(c.id) && 'trait' in c.id

const rowOptions = (c: Plain): string[] => (isNamedByTrait(c) ? ['where', 'from_pages'] : ['where'])

/** The filters of a `model`. Beside those of its events, which read the row as it was, they say "now". */
function rowFilters(c: Plain, path: Path): Line['parts'] {
  if (isMapping(c.where) && Object.keys(c.where).length === 0) return [{ ...slot('value', 'where …', path, 'where'), filters: 'where' }]
  return filters(c, 'where', path).map((part) => (part === 'where' && !isNamedByTrait(c) ? 'where now' : part))
}

function rowWords(c: Plain, path: Path): Pick<Line, 'parts' | 'may'> | undefined {
  if (!hasOnly(c, ...rowKeys, 'columns') || !Array.isArray(c.columns) || !namingLine(c, path, 0)) return undefined
  const columns = slot('columns', listed(c.columns.map(String), 'and') || '…', path, 'columns')
  return { parts: ['the current', columns, `of each ${noun(String(c.model))}`, ...rowFilters(c, path)], may: rowOptions(c) }
}

/** Describes the formulas of the templates that read products from a model. */
function productCondition(c: Plain, path: Path): Line['parts'] | undefined {
  const drop = dropOf(c)
  if (drop === undefined && !readsCart(c)) return undefined
  const { current_products: rows, viewed_prices: prices } = c.with as Record<string, Plain>
  const tests = Object.entries(isMapping(rows!.where) ? rows!.where : {}).map(([name, value]) => `${name} ${compared(value)}`)
  const where = tests.length ? `, where now ${tests.join(' and ')}` : ''
  if (drop === undefined) return [`have a product in their cart that the model ${String(rows!.model)} lists${where}`]
  const since = isMapping(rows!.id) && rows!.id.since ? ` since the last ${names(rows!.id.since)}` : ''
  const seen = `less than the lowest price that they saw in ${names(prices!.of)} ${window(prices!.within)}`
  return [`viewed a product${since} that now costs at least`, slot('drop', `${drop}%`, path, 'formula'), seen + where]
}

/** Describes a goal. It returns nothing for one that only YAML can show. */
export function goalWords(c: Plain, path: Path): Pick<Line, 'parts' | 'may'> | undefined {
  const call = keyIn(c, calls)
  if (!call || !hasOnly(c, call, 'where', 'within', 'sum')) return undefined
  if (isMapping(c.sum) && (!hasOnly(c.sum, 'formula') || typeof c.sum.formula !== 'string')) return undefined
  const revenue = isMapping(c.sum) ? [`and the revenue is the formula ${String(c.sum.formula)}`] : 'sum' in c ? ['and the revenue is its', slot('property', String(c.sum || '…'), path, 'sum')] : []
  const event = [call === 'event' ? 'The goal is' : `The goal is the ${call}`, slot('names', names(c[call]), path, call), ...filters(c, 'where', path)]
  return { parts: [...event, 'within', slot('duration', span(c.within), path, 'within'), 'of the first entry', ...revenue], may: ['where', 'sum'] }
}

function within(c: Plain, path: Path): Line['parts'] {
  const text = window(c.within)
  const short = text.replace(/^within /, '')
  return short === text ? [slot('window', text, path, 'within')] : ['within', slot('window', short, path, 'within')]
}

const period = (c: Plain, path: Path): Line['parts'] => [...within(c, path), ...('since' in c ? ['since the last', slot('names', names(c.since), path, 'since')] : [])]

const negations: Record<string, string> = { event: 'did not perform', page: 'did not view the page', screen: 'did not view the screen', type: 'did not send a call of type' }

function did(c: Plain, call: string, path: Path): Line['parts'] {
  const name = slot('names', call === 'page' && c.page === '*' ? 'of any name' : names(c[call]), path, call)
  const often = times(c.count)
  const start = often === 'never' ? [slot('count', negations[call]!, path, 'count'), name] : [calls[call]!, name, ...('count' in c ? [slot('count', often, path, 'count')] : [])]
  return [...start, ...filters(c, 'where', path), ...grouped(c, path), ...period(c, path)]
}

function changed(c: Plain, path: Path): Line['parts'] {
  const side = (key: string) => (key in c ? [`${key} a value that`, slot('value', compared(c[key]), path, key)] : [])
  const trait = slot('property', String(c.changed || '…'), path, 'changed')
  return ['had their trait', trait, 'change', ...side('from'), ...side('to'), 'within', slot('duration', span(c.within), path, 'within')]
}

/** The keys of a grouping by a property. Only YAML shows one by calendar periods. */
const groupingKeys = (c: Plain): string[] => (typeof c.per === 'string' ? ['per', 'groups'] : [])

function grouped(c: Plain, path: Path): Line['parts'] {
  if (typeof c.per !== 'string') return []
  const property = slot('property', c.per || '…', path, 'per')
  return 'groups' in c ? ['for each of', slot('number', `${String(c.groups)} or more`, path, 'groups'), 'values of', property] : ['for the same', property]
}

function aggregated(c: Plain, key: string, path: Path): Line['parts'] {
  const factors = factorsOf(c[key])
  const property = factors ? [slot('property', factors[0], path, key), 'times', slot('factor', factors[1], path, 'factor')] : [slot('property', key === 'distinct' && c[key] === 'context.actor' ? 'users' : String(c[key] || '…'), path, key)]
  return [slot('aggregate', aggregates[key]!, path, 'aggregate'), ...property, 'in', slot('names', names(c.of), path, 'of'), ...filters(c, 'where', path)]
}

const aggregateKeys = (key: string): string[] => (key === 'sum' ? ['factor', ...eventKeys] : eventKeys)

function filters(c: Plain, key: Filters, path: Path): Line['parts'] {
  const all = c[key]
  if (typeof all === 'string') return ['where', all]
  if (!isMapping(all)) return []
  if (key === 'where' && 'cel' in all) return ['where', String(all.cel)]
  if (key === 'some' && Object.keys(all).length === 0) return [{ ...slot('value', 'where …', path, key), filters: key }]
  return Object.entries(all).flatMap(([name, value], i) => [i ? 'and' : 'where', { ...slot('value', `${name} ${compared(value)}`, path, filterKey(name)), filters: key, property: name }])
}

function items(count: unknown): string {
  if (count === undefined) return 'an item'
  if (times(count) === 'never') return 'no item'
  return typeof count === 'number' ? `${count} or more items` : `a number of items that ${compared(count)}`
}

/** Reports whether the controls can show an aggregate. They cannot show the groups of `per`, or a formula other than a product. */
const isPlainAggregate = (c: Plain, key: string): boolean => !('per' in c) && (!isMapping(c[key]) || factorsOf(c[key]) !== undefined)

export const keyIn = (c: Plain, words: Plain): string | undefined => Object.keys(c).find((key) => Object.hasOwn(words, key))

export const hasOnly = (c: Plain, ...keys: string[]): boolean => Object.keys(c).every((key) => keys.includes(key))

export const without = (c: Plain, ...keys: string[]): Plain => Object.fromEntries(Object.entries(c).filter(([k]) => !keys.includes(k)))

export function names(v: unknown): string {
  if (Array.isArray(v)) return listed(v.map(String), 'or') || '…'
  if (v && typeof v === 'object') return names(Object.entries(v).find(([k]) => k in calls)?.[1]) + ('where' in v ? ' (filtered in the YAML)' : '')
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
  if (isMapping(tz)) return ` (${zoneText(tz as Zone)})`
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
  contains: 'contains', not_contains: 'does not contain', starts_with: 'starts with', ends_with: 'ends with', matches: 'matches', blank: 'is not set', exists: 'is present',
  before: 'is before', after: 'is after', within_last: 'is within the last', within_next: 'is within the next', more_than_ago: 'is more than … ago', includes: 'includes', includes_any: 'includes one of', includes_all: 'includes all of',
}

/** What a value must be, as it follows on its name. */
export function compared(v: unknown): string {
  if (Array.isArray(v)) return 'is ' + listed(v.map(shown), 'or')
  if (v === null || v === undefined) return '…'
  if (typeof v !== 'object') return `is ${String(v)}`
  const { some, count, version, yearly, tz, ci, ...rest } = v as Plain
  if (some !== undefined) return rows(some, count)
  const words = Object.entries(rest).map(([op, operand]) => {
    const text = operator(op, operand)
    if (!yearly) return op.startsWith('within_') || op === 'more_than_ago' ? text + zone(tz) : text
    return op.startsWith('within_') ? text.replace(/^is/, 'has an anniversary') + zone(tz) : text
  })
  return (words.join(' and ') || '…') + (version && words.length ? ' as a version' : '') + (ci === undefined ? '' : ci ? ', ignoring case' : ', in only this spelling')
}

export function presence(op: string, is: unknown): string {
  if (op === 'blank') return is === false ? 'is set' : 'is not set'
  return is === false ? 'is missing' : 'is present'
}

/** Quotes a text whose outer spaces would not show. */
const shown = (v: unknown): string => (typeof v === 'string' && v !== v.trim() ? `“${v}”` : String(v))

/** Describes `some` and the `count` beside it. */
function rows(fields: unknown, count: unknown): string {
  let text = count === undefined ? 'has a row' : `has a number of rows that ${compared(count)}`
  if (typeof count === 'number') text = count === 0 ? 'has no row' : `has ${count} or more rows`
  const tests = Object.entries(isMapping(fields) ? fields : {}).map(([name, value]) => `${name} ${compared(value)}`)
  return tests.length ? `${text} (where ${tests.join(' and ')})` : text
}

function operator(op: string, v: unknown): string {
  if (op === 'exists' || op === 'blank') return presence(op, v)
  if ((op === 'before' || op === 'after') && typeof v === 'string') return `${operators[op]} ${(dayOf(op, v) ?? v) || '…'}`
  if (op === 'ref') return `is the same as ${String(v)}`
  if (op === 'in' && Array.isArray(v)) return 'is ' + listed(v.map(shown), 'or')
  const text = Array.isArray(v) ? listed(v.map(shown), op === 'between' || op === 'includes_all' ? 'and' : 'or') : v && typeof v === 'object' ? compared(v) : String(v ?? '…')
  if (op === 'starts_with' && v === '') return `${operators[op]} …`
  if (op === 'more_than_ago') return `is more than ${span(v)} ago`
  if (op === 'within_last') return `is within the last ${span(v)}`
  if (op === 'within_next') return `is within the next ${span(v)}`
  return `${operators[op] ?? op} ${text}`
}
