// Recognizes dates among seen values, and writes a chosen day as the operand of `before` or `after`.

import type { Property } from '../catalog'

const isoDate = /^\d{4}-\d\d-\d\d([T ]\d\d:|$)/
const unixTime = /^1\d{9}(\d{3})?$/
const timeName = /(^|_)(at|on|date|time|timestamp)$/
const endOfDay = 'T23:59:59.999Z'

/** Reports whether a property's values are dates. A number could also be an id, so its name must say so too. */
export function isDated({ name, values }: Property): boolean {
  const named = timeName.test(name.replace(/([a-z])([A-Z])/g, '$1_$2').toLowerCase())
  const texts = values.map(({ value }) => String(value).trim()).filter(Boolean)
  return texts.length > 0 && texts.every((text) => isoDate.test(text) || (named && unixTime.test(text)))
}

/** Returns the operand for a day in UTC. After a day means after its end. */
export const dayOperand = (op: string, day: string): string => (op === 'after' && day ? day + endOfDay : day)

/** Is the inverse of `dayOperand`. It returns nothing for any other instant. */
export function dayOf(op: string, operand: unknown): string | undefined {
  const text = String(operand ?? '')
  const [, day, time = ''] = /^(\d{4}-\d\d-\d\d)(.*)$/.exec(text) ?? []
  const bounds = op === 'after' ? [endOfDay] : ['', 'T00:00:00Z']
  if (text === '') return ''
  return bounds.includes(time) ? day : undefined
}
