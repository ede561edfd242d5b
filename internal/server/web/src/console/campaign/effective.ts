// The dates and hours that apply to an audience: its own, those of the audiences that it follows, and its channels'.

import type { Channel } from '../destinations/channel'
import type { Mapping } from '../rule/text'
import { type Dates, datesText, endOf, startOf } from '../timing/dates'
import { type Hours, hoursText } from '../timing/hours'
import { zoneInScope, zoneText } from '../timing/zone'
import { datesOf } from './dates'
import { scopeOf } from './schedule'

export interface EffectiveDates {
  /** It is empty without dates. */
  text: string
  /** The key of the followed audience that postpones the start. */
  startsWith?: string
  /** The key of the followed audience that has this end. While it does, a later end of the follower changes nothing. */
  endsWith?: string
  /** The audience's own end is later, and so has no effect. */
  cutShort: boolean
}

/** Some hours, with the followed audiences and the channels that have them. */
export interface EffectiveHours {
  text: string
  own: boolean
  audiences: string[]
  channels: string[]
}

const startTime = (d: Mapping): number => startOf(datesOf(d)) ?? -Infinity
const endTime = (d: Mapping): number => endOf(datesOf(d)) ?? Infinity

/** Joins the start of some dates with the end of others, which may be in another zone. */
function joinedText({ start, tz }: Dates, { end, tz: endZone }: Dates): string {
  if (zoneText(tz) === zoneText(endZone)) return datesText({ start, end, tz })
  return `${datesText({ start, tz })} ${datesText({ end, tz: endZone })}`.trim()
}

/** Returns the latest start and the earliest end of an audience and those that it follows. */
export function effectiveDates(own: Mapping, originals: Mapping[]): EffectiveDates {
  let [starts, ends] = [own, own]
  for (const original of originals) {
    if (startTime(original) > startTime(starts)) starts = original
    if (datesOf(original).end && endTime(original) <= endTime(ends)) ends = original
  }
  const keyOf = (d: Mapping) => (d === own ? undefined : String(d.audience))
  const never = endTime(ends) <= startTime(starts)
  return {
    text: never ? 'never, because it ends before it starts' : joinedText(datesOf(starts), datesOf(ends)),
    startsWith: keyOf(starts),
    endsWith: keyOf(ends),
    cutShort: !!datesOf(own).end && endTime(ends) < endTime(own),
  }
}

/** Returns each distinct setting of hours, in the order in which a person waits for them. */
export function effectiveHours(own: Mapping, originals: Mapping[], channels: Channel[]): EffectiveHours[] {
  const found = new Map<string, EffectiveHours>()
  function entry(hours: Hours, scope = ''): EffectiveHours {
    const text = zoneInScope(hoursText(hours), scope)
    if (!found.has(text)) found.set(text, { text, own: false, audiences: [], channels: [] })
    return found.get(text)!
  }
  for (const d of [...originals].reverse()) {
    if (d.enter_during) entry(d.enter_during, scopeOf(d)).audiences.push(String(d.audience))
  }
  if (own.enter_during) entry(own.enter_during, scopeOf(own)).own = true
  for (const { channel, send_during } of channels) {
    if (send_during) entry(send_during).channels.push(channel)
  }
  return [...found.values()]
}

/** Completes the advice to choose a later end with the name of the followed audience that has the end, if any. */
export const adviceWithOriginal = (advice: string, name?: string): string =>
  name ? advice.replace(/choose a later end/i, (words) => `${words}, also for the audience ${name}`) : advice
