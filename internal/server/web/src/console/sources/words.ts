import type { Schemas } from '../api'
import { number, roughly } from '../words'

export type Status = Schemas['SyncsStatus']

export const states: Record<Status['state'], { label: string; tone: string }> = {
  idle: { label: 'Idle', tone: '' },
  queued: { label: 'Queued', tone: 'slow' },
  running: { label: 'Running', tone: 'good' },
  failed: { label: 'Failed', tone: 'bad' },
}

/** Why the changes of a model's run send no message. */
export const silences: Record<NonNullable<NonNullable<Status['lastRun']>['silent']>, string> = {
  first: 'it is the first load',
  restored: 'it is the first load after a restore',
  requested: 'it was accepted or repeated on request',
  resumed: 'an earlier such run did not finish',
  edited: 'the source is new or was edited',
  columns: 'the columns have changed',
}

export const schedule = (every?: string) => (!every ? 'On request' : every.includes(' ') ? every : `Every ${every}`)

export const source = (name: string) => `#/sources/${encodeURIComponent(name)}`

export const lastLoad = ({ loadedAt }: { loadedAt?: string }, now: number): string =>
  loadedAt ? `${roughly(now - Date.parse(loadedAt))} ago` : 'Never'

/** A share that is neither none nor all is not rounded to either. */
export function percent(share: number): string {
  if (share > 0 && share < 0.01) return 'under 1%'
  return `${share < 1 ? Math.min(99, Math.round(100 * share)) : 100}%`
}

/** Returns the share of the recent events with a model's id whose id finds no row. */
export function unmatchedShare(matches: Schemas['ModelDetail']['matches']): string {
  const events = matches.reduce((sum, match) => sum + match.events, 0)
  const unmatched = matches.reduce((sum, match) => sum + match.unmatched, 0)
  return events ? percent(unmatched / events) : '–'
}

export function unmatchedText({ path, events, unmatched, example, rowExample }: Schemas['ModelsIDMatch']): string {
  return [
    `In ${number(unmatched)} of ${number(events)} recent events, ${path} finds no row, such as “${example}”.`,
    ...(rowExample ? [`The rows have IDs such as “${rowExample}”.`] : []),
    'Those events have no columns, even if their row arrives later.',
  ].join(' ')
}
