// The dates of an audience's `schedule`.

import { localZone, zoneText } from './zone'

/** The start and the end are days such as 2027-11-26, or times such as 2027-11-26T10:00, on the clocks of `tz`. */
export interface Dates {
  start?: string
  end?: string
  tz?: string
  announce?: boolean
}

const dayLength = 86_400_000
const months = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec']

const hasOffset = (bound?: string): boolean => /:.*(Z|[+-]\d\d:\d\d)$/.test(bound ?? '')

/** Returns the day and the time of a start or an end on a zone's clocks. Both are empty for any other text. */
export function partsOf(bound = '', zone = 'UTC'): { day: string; time: string } {
  try {
    const shown = hasOffset(bound) ? wallTime(Date.parse(bound), zone) : bound
    const [, day = '', time = ''] = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d[:.\d]*))?$/.exec(shown) ?? []
    return { day, time }
  } catch {
    return { day: '', time: '' } // the date is invalid, or the browser does not know the zone
  }
}

/** Returns how many milliseconds a zone's clocks are ahead of UTC at an instant. It throws for an unknown zone. */
function offsetAt(ms: number, timeZone: string): number {
  const text = new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' }).format(ms)
  const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(text) ?? []
  return (sign === '-' ? -60_000 : 60_000) * (60 * Number(hours) + Number(minutes))
}

/** Returns what a zone's clocks show at an instant, such as 2027-11-26T10:00. */
export const wallTime = (ms: number, zone = 'UTC'): string =>
  new Date(ms + offsetAt(ms, zone)).toISOString().slice(0, 16)

/** Returns the instant of a change of clocks that is known to follow within hours. */
function changeAfter(ms: number, zone: string): number {
  let at = ms - (ms % 60_000)
  while (at < ms + dayLength && offsetAt(at, zone) === offsetAt(ms, zone)) at += 60_000
  return at
}

/** A time that the clocks show twice means the first. One that they skip means the change itself. */
function instantOf(bound: string | undefined, zone = 'UTC', added = 0): number | undefined {
  const { day, time } = partsOf(bound)
  if (!day) return undefined
  if (hasOffset(bound)) return Date.parse(bound!)
  const shown = Date.parse(`${day}T${time || '00:00'}Z`) + added
  try {
    const candidates = [shown - dayLength, shown + dayLength].map((near) => shown - offsetAt(near, zone))
    return candidates.find((ms) => ms + offsetAt(ms, zone) === shown) ?? changeAfter(candidates[1]!, zone)
  } catch {
    return undefined // the date is invalid, or the browser does not know the zone
  }
}

export const startOf = ({ start, tz }: Dates): number | undefined => instantOf(start, tz)

/** An end without a time includes that day. */
export const endOf = ({ end, tz }: Dates): number | undefined => instantOf(end, tz, partsOf(end).time ? 0 : dayLength)

function boundText(bound: string, zone?: string): string {
  const { day, time } = partsOf(bound, zone)
  const [year, month, date] = day.split('-').map(Number)
  const name = months[month! - 1]
  return name ? `${date} ${name} ${year}${time && `, ${time}`}` : String(bound)
}

/** Returns a text such as "from 26 Nov 2027, 10:00 until the end of 30 Nov 2027 (UTC)", or '' without dates. */
export function datesText({ start, end, tz }: Dates): string {
  const until = partsOf(end).day === end ? 'until the end of' : 'until'
  const bounds = [start && `from ${boundText(start, tz)}`, end && `${until} ${boundText(end, tz)}`].filter(Boolean)
  return bounds.length ? `${bounds.join(' ')} (${zoneText(tz)})` : ''
}

export const instantText = (ms: number, zone = localZone()): string =>
  `${boundText(wallTime(ms, zone))} (${zoneText(zone)})`
