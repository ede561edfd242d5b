// Hours and weekdays, as `time`, `enter_during` and `send_during` have them.

import { ownZone, type Zone, zoneText } from './zone'

export interface Hours {
  /** A comparison with the hours 0 to 23. Without it, every hour matches. */
  hour?: unknown
  weekday?: string | string[]
  tz?: Zone
}

/** From the start of one hour to the start of another. `[22, 6]` is a night, and `[0, 24]` the whole day. */
export type Range = [from: number, until: number]

export const weekdays: Record<string, string> = {
  mon: 'Monday',
  tue: 'Tuesday',
  wed: 'Wednesday',
  thu: 'Thursday',
  fri: 'Friday',
  sat: 'Saturday',
  sun: 'Sunday',
}

export const everyHour = Array.from({ length: 24 }, (_, hour) => hour)

export const daytime = (): Hours => ({ hour: { gte: 9, lt: 21 }, tz: ownZone() })

export const hourText = (hour: number): string => `${String(hour).padStart(2, '0')}:00`

const tests: Record<string, (hour: number, operands: number[]) => boolean> = {
  eq: (hour, [n]) => hour === n,
  neq: (hour, [n]) => hour !== n,
  gt: (hour, [n]) => hour > n!,
  gte: (hour, [n]) => hour >= n!,
  lt: (hour, [n]) => hour < n!,
  lte: (hour, [n]) => hour <= n!,
  between: (hour, [least, most]) => hour >= least! && hour <= most!,
  in: (hour, list) => list.includes(hour),
  not_in: (hour, list) => !list.includes(hour),
}

/** Returns the hours that pass a comparison, or nothing if it has an unknown operator or operand. */
export function openHours(comparison: unknown = {}): number[] | undefined {
  const bare = typeof comparison !== 'object' || comparison === null || Array.isArray(comparison)
  let open = everyHour
  for (const [op, operand] of Object.entries(bare ? { in: comparison } : comparison)) {
    const operands: unknown[] = [operand].flat()
    if (!Object.hasOwn(tests, op) || !operands.every((n) => typeof n === 'number')) return undefined
    open = open.filter((hour) => tests[op]!(hour, operands))
  }
  return open
}

/** Joins consecutive hours, also across midnight. */
export function rangesOf(open: number[]): Range[] {
  if (open.length === 24) return [[0, 24]]
  const starts = open.filter((hour) => !open.includes((hour + 23) % 24))
  return starts.map((from) => {
    const length = everyHour.findIndex((later) => !open.includes((from + later) % 24))
    return [from, (from + length) % 24 || 24]
  })
}

/** Returns the comparison for a range. Bounds do not wrap around midnight, so a night lists its hours. */
export function comparisonOf([from, until]: Range): unknown {
  if (until === 24) return { gte: from }
  if (from < until) return { gte: from, lt: until }
  return { in: [...everyHour.slice(from), ...everyHour.slice(0, until)] }
}

/** Returns the days that match, Monday first. */
export const openDays = ({ weekday }: Hours): string[] =>
  Object.keys(weekdays).filter((day) => weekday === undefined || [weekday].flat().includes(day))

const either = new Intl.ListFormat('en-GB', { type: 'disjunction' })

function daysText(days: string[]): string {
  if (days.length === 7) return ''
  const names = days.map((day) => weekdays[day]!)
  const consecutive = Object.keys(weekdays).join().includes(days.join())
  if (consecutive && days.length > 2) return `on ${names[0]} to ${names.at(-1)}`
  return `on ${either.format(names) || 'no day'}`
}

function clockText(open?: number[]): string {
  if (!open) return 'at the hours in the YAML'
  const ranges = rangesOf(open).map(([from, until]) => `from ${hourText(from)} to ${hourText(until)}`)
  return either.format(ranges) || 'at no hour'
}

/** Returns a text such as "from 09:00 to 21:00 on Monday to Friday (UTC)". describe_time.go in the node has the same. */
export const hoursText = (hours: Hours): string =>
  [clockText(openHours(hours.hour)), daysText(openDays(hours)), `(${zoneText(hours.tz)})`].filter(Boolean).join(' ')
