// The form's view of a destination's document.

import { parseDocument } from 'yaml'
import { type Fields, isFields, readValue, textOf, writeValue } from '../manage/document'
import { bodies } from './words'

/** One field of the payload, or one header. */
export interface Row {
  /** A dot nests, and a backslash makes the next character literal. */
  field: string
  /** `text`, `value` (JSON), `formula`, or the formula of a named choice. */
  source: string
  value: string
}

export type Choice = readonly [formula: string, label: string]

export const transitionChoices: Choice[] = [
  ['userId', 'User ID'],
  ['anonymousId', 'Anonymous ID'],
  ['key', 'User ID, else anonymous ID'],
  ['audience', 'Audience key'],
  ['entered', 'Entered (true) or exited (false)'],
  ['at', 'Time'],
  ['id', 'Delivery ID'],
]

/** A carried value is left out of the payload when it is missing. An entry without its address is skipped. */
export const carriedChoice = (name: string): Choice => [`data.?${name}`, `Carried: ${name}`]

export const isTyped = (source: string) => ['text', 'value', 'formula'].includes(source)

function rowsOf(fields: unknown, nests: boolean, prefix = ''): Row[] {
  return Object.entries(isFields(fields) ? fields : {}).flatMap(([name, v]): Row[] => {
    const field = prefix + (nests ? name.replace(/[.\\]/g, '\\$&') : name)
    if (typeof v === 'string' && !v.includes('\n')) return [{ field, source: 'text', value: v }]
    if (isFields(v) && typeof v.formula === 'string' && Object.keys(v).length === 1) {
      const chosen =
        /^(data|user)\.\?\w+$/.test(v.formula) || transitionChoices.some(([formula]) => formula === v.formula)
      if (chosen) return [{ field, source: v.formula, value: '' }]
      if (!v.formula.includes('\n')) return [{ field, source: 'formula', value: v.formula }]
    } else if (nests && isFields(v) && Object.keys(v).length) return rowsOf(v, true, field + '.')
    return [{ field, source: 'value', value: writeValue(v) }]
  })
}

function valueOf({ field, source, value }: Row): unknown {
  if (source === 'text') return value
  if (source !== 'value') return { formula: source === 'formula' ? value : source }
  try {
    return readValue(value)
  } catch (error) {
    throw new Error(`The value of ${field} is not valid JSON.`, { cause: error })
  }
}

const pathOf = (field: string) => (field.match(/(?:\\.|[^.])+/g) ?? [field]).map((s) => s.replace(/\\(.)/g, '$1'))

/** Reports whether a row of the payload holds a field, which is named as in `map.profile.email`. */
export const holds = (row: Row, field: string) => `${field}.`.startsWith(`map.${pathOf(row.field.trim()).join('.')}.`)

/** Returns an audience's text with `trusted_only` on some of its carried fields. */
export function withTrustedOnly(text: string, names: string[]): string {
  const document = parseDocument(text, { intAsBigInt: true })
  for (const name of names) document.setIn(['carry', name, 'trusted_only'], true)
  return document.toString({ lineWidth: 0 })
}

/** Throws if a field has no name or is set twice. */
export function fieldsOf(rows: Row[], nests: boolean): Map<string, unknown> | undefined {
  const root = new Map<string, unknown>()
  for (const row of rows) {
    const field = row.field.trim()
    if (!field && !row.value) continue
    if (!field) throw new Error(`Name the field for the value ${row.value}.`)
    const path = nests ? pathOf(field) : [field]
    let parent: unknown = root
    for (const [i, name] of path.entries()) {
      const last = i === path.length - 1
      if (!(parent instanceof Map) || (last && parent.has(name))) throw new Error(`The field ${field} is set twice.`)
      if (!parent.has(name)) parent.set(name, last ? valueOf(row) : new Map())
      parent = parent.get(name)
    }
  }
  return root.size ? root : undefined
}

export function formOf(d: Fields) {
  return {
    name: textOf(d.destination),
    audience: textOf(d.audience),
    to: textOf(d.to) || 'http',
    body: textOf(d.body),
    url: textOf(d.url),
    secret: [d.secret ?? []].flat().join(', '),
    credentials: textOf(d.credentials),
    mode: textOf(d.mode) || 'mirror',
    fromMembers: d.from === 'members',
    knownOnly: d.users === 'known',
    maxAge: textOf(d.max_age),
    require: textOf(d.require),
    rate: textOf(d.rate),
    headers: rowsOf(d.headers, false),
    map: rowsOf(d.map, true),
  }
}

export type Form = ReturnType<typeof formOf>

export const needsURL = (f: Form) => f.to === 'http' || f.to === 'braze'

/** Returns the body format in effect, or '' for a preset that has only one. */
export function bodyOf(f: Form): string {
  if (f.body) return f.body
  return f.to === 'braze' && f.mode === 'trigger' ? 'event' : (bodies[f.to]?.[0]?.[0] ?? '')
}

export function documentOf(f: Form): Fields {
  const [http, trigger] = [f.to === 'http', f.mode === 'trigger']
  const secrets = f.secret.split(',').map((secret) => secret.trim())
  return {
    destination: f.name,
    audience: f.audience.trim(),
    to: f.to,
    body: f.body,
    url: f.url.trim(),
    secret: !http ? '' : secrets.length > 1 ? secrets : secrets[0],
    credentials: http ? '' : f.credentials.trim(),
    headers: fieldsOf(f.headers, false),
    mode: f.mode,
    from: f.fromMembers && !trigger ? 'members' : '',
    users: f.knownOnly ? 'known' : '',
    max_age: trigger ? f.maxAge.trim() : '',
    require: trigger ? f.require.trim() : '',
    rate: f.rate.trim(),
    map: fieldsOf(f.map, true),
  }
}
