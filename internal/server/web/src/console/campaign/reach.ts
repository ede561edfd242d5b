// Reads who would get a message from an impact preview.

import type { Schemas } from '../api'
import { question } from '../ask'
import { number } from '../words'
import type { Announcement } from './dates'
import { people } from './schedule'

export type Forecast = Schemas['RecordedForecast']

/** Returns the exact preview of each partition. */
export async function previews(definitions: string, channel?: string, signal?: AbortSignal): Promise<Forecast[]> {
  const all: Forecast[] = []
  while (all.length < (all[0]?.of ?? 1)) {
    all.push(await question('preview', { definitions, channel, partition: all.length }, signal))
  }
  return all
}

/** Returns the preview of all partitions. The node estimates it if an exact count takes more than a few seconds. */
export async function quickPreview(definitions: string, signal?: AbortSignal): Promise<Forecast> {
  const job = { definitions, movesOnly: true, quick: true, count: `console-${Math.random()}` }
  let total = await question('preview', job, signal)
  while (total.done < total.of) total = await question('preview', { ...job, done: total.done }, signal)
  return total
}

export const sum = <T>(all: T[], value: (one: T) => number | undefined): number =>
  all.reduce((total, one) => total + (value(one) ?? 0), 0)

/** Counts who would enter an audience at once. */
export const entering = (all: Forecast[], key: string): number =>
  sum(all, (f) => f.audiences[key]?.enter) - sum(all, (f) => f.audiences[key]?.delayed)

/** Counts who qualifies for an audience today, whatever its dates and hours. Those `withoutZone` get `zone`. */
export function recipientsOf(all: Forecast[], key: string): { people: number; withoutZone: number; zone?: string } {
  const parts = all.flatMap((f) => f.recipients ?? []).filter((r) => r.audience === key)
  return { people: sum(parts, (r) => r.people), withoutZone: sum(parts, (r) => r.withoutZone), zone: parts[0]?.zone }
}

/** Warns of each destination that cannot send so many messages in time, if all recipients share one zone. */
export const shortfalls = ({ senders }: Announcement, recipients: number): string[] =>
  senders.flatMap(({ destination, capacity = Infinity }) =>
    capacity < recipients
      ? `Because of its rate limit and sending hours, ${destination} may reach as few as ${number(capacity)} of ${people(recipients)} in time. Choose a later end, or ask an administrator for a higher rate limit.`
      : [],
  )
