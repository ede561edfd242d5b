// What the node tells of the events that came in over the last hour.

import type { Schemas } from './api'

export type Catalog = Schemas['JournalCatalog']

export type Named = Schemas['JournalNamed']

export type Property = Schemas['JournalProperty']

/** Whether these messages set the traits of an entity or, without one, of users. */
export const setsTraits = (n: Named, entity?: string): boolean => (n.type === 'traits' || n.type === 'identify') && n.entity === entity

/** A value as YAML has it within braces. */
const written = (v: unknown) => (typeof v === 'string' && /^[a-z]\w*([ -]\w+)*$/i.test(v) && !/^(true|false|null|yes|no|on|off|y|n)$/i.test(v) ? v : JSON.stringify(v))

/** A condition in one line, which can stand behind `when:` and in a list: call is event, page or screen. */
export function condition(call: string, name: string, where: Record<string, unknown>): string {
  const values = Object.entries(where).map(([property, v]) => `${written(property)}: ${written(v)}`)
  return `{${call}: ${written(name)}${values.length ? `, where: {${values.join(', ')}}` : ''}}`
}
