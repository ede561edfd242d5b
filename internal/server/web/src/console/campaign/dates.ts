// The dates of a campaign, and what an announcement needs beside them.

import type { Schemas } from '../api'
import type { Mapping } from '../rule/text' // only a type, because the first page must not load the YAML library
import { type Dates, endOf, instantText, startOf, wallTime } from '../timing/dates'

/** A campaign always runs, runs between dates, or also sends to those who match at its start. */
export type Mode = 'always' | 'dated' | 'announce'

/** A future announcement that a change affects. */
export type Announcement = NonNullable<Schemas['ChangeResult']['announcements']>[number]

/** Dates as the node reads them. A follower's lie within its original's. */
export type Period = Pick<Schemas['ScheduleStatus'], 'start' | 'end' | 'tz'>

/** An announcement must be active on every partition before it starts. */
const leadMin = 5 * 60_000
const hour = 3_600_000

export const datesOf = ({ schedule }: Mapping): Dates => (schedule && typeof schedule === 'object' ? schedule : {})

/** Returns a round time that leaves at least five minutes to complete the form. */
export const suggestedStart = (now: number, zone?: string): string =>
  wallTime((Math.ceil(now / leadMin) + 2) * leadMin, zone)

/** Returns the dates with which an announcement's form begins. It keeps a start that is far enough ahead. */
export function announced(dates: Dates, now: number): Dates {
  const ahead = (startOf(dates) ?? 0) >= now + leadMin
  return { ...dates, start: ahead ? dates.start : suggestedStart(now, dates.tz), announce: true }
}

/** Says why an announcement cannot have some dates, or returns ''. What it keeps of the `stored` ones is accepted. */
export function announcementProblem(dates: Dates, now: number, stored: Dates = {}): string {
  if (!dates.announce) return ''
  if (!dates.start) return 'An announcement needs a start.'
  const start = startOf(dates) ?? Infinity // the node judges any other text
  const keepsStart = stored.announce && start === startOf(stored)
  if (!keepsStart && start < now + leadMin) {
    return `The earliest start is in five minutes: ${instantText(now + leadMin + 59_999, dates.tz ?? 'UTC')}.`
  }
  const wasEndless = stored.announce && !stored.end
  return dates.end || wasEndless ? '' : 'An announcement needs an end, after which no message is sent.'
}

/** Says why a new campaign cannot have some dates, or returns ''. */
export function launchProblem(dates: Dates, now: number): string {
  if (!dates.start && !dates.end) return 'Choose a start or an end.'
  const end = endOf(dates) ?? Infinity
  if (end <= now) return 'The end has passed.'
  if (end <= (startOf(dates) ?? 0)) return 'Choose an end after the start.'
  return announcementProblem(dates, now)
}

/** Returns the `max_age` with which an announcement's first message can wait until the end. */
export function maxAgeOf(dates: Dates): string | undefined {
  const [start, end] = [startOf(dates), endOf(dates)]
  if (!dates.announce || !start || !end || end <= start) return undefined
  return `${Math.ceil((end - start) / hour)}h`
}

export function phaseOf({ start = 0, end = Infinity }: Period, now: number): Schemas['ScheduleStatus']['state'] {
  if (now >= end) return 'ended'
  return now < start ? 'scheduled' : 'running'
}

/** Says what happens next, or when it ended. It is empty for a running period without an end. */
export function periodText(period: Period, now: number): string {
  const phase = phaseOf(period, now)
  const at = phase === 'scheduled' ? period.start : period.end
  const verb = { scheduled: 'Starts', running: 'Ends', ended: 'Ended' }[phase]
  return at ? `${verb} ${instantText(at, period.tz)}` : ''
}
