// Edits that keep a rule's waits working.

import { isNotInVisit } from './cart'
import { aggregates, hasOnly } from './sentence'
import { isMapping, type Path, plain, read, set } from './text'

const day = 86_400
const seconds: Record<string, number> = { d: day, h: 3600, m: 60, s: 1, ms: 0.001 }
export const sessionTimeout = 1800 // the default; the node warns if its own is shorter than a wait
const windowed = ['event', 'page', 'screen', 'type', ...Object.keys(aggregates)]

export function secondsOf(duration: unknown): number {
  if (typeof duration === 'number') return duration
  const parts = typeof duration === 'string' ? [...duration.matchAll(/(\d+)(ms|[dhms])/g)] : []
  return parts.reduce((sum, [, n, unit]) => sum + Number(n) * seconds[unit!]!, 0)
}

const awaitsVisitEnd = (text: string): boolean => [plain(read(text), ['when', 'all'])].flat().some(isNotInVisit)

/** Returns a window in which events outlast a definition's delay of entry, and the visit whose end it awaits. */
function windowFor(text: string): string {
  const wait = secondsOf(plain(read(text), ['hold_for']))
  return wait < sessionTimeout && !awaitsVisitEnd(text) ? 'session' : `${Math.max(1, Math.ceil((2 * wait) / day))}d`
}

/** Lengthens the windows below a path that end before the delay of entry: the session, and those that `follows` selects. */
export function outlastWait(text: string, path: Path, follows?: (within: unknown) => boolean): string {
  const c = plain(read(text), path)
  const window = windowFor(text)
  if (Array.isArray(c)) return c.reduce((t: string, _, i) => outlastWait(t, [...path, i], follows), text)
  if (!isMapping(c) || window === 'session') return text
  if (isMapping(c.with))
    return Object.keys(c.with).reduce((t, name) => outlastWait(t, [...path, 'with', name], follows), text)
  if ('model' in c) return outlastWait(text, [...path, 'id'], follows)
  const group = ['all', 'any', 'none', 'not'].find((key) => key in c)
  if (group) return outlastWait(text, [...path, group], follows)
  const within = c.within ?? 'session'
  const short = within === 'session' || (follows?.(within) && secondsOf(within) < secondsOf(window))
  return short && windowed.some((key) => key in c) ? set(text, [...path, 'within'], window) : text
}

/** Sets the delay of entry. In a rule that awaits the end of a visit, as templates do, every window of days follows it. */
function setDelay(text: string, to: unknown): string {
  const next = set(text, ['hold_for'], to)
  if (!awaitsVisitEnd(text)) return outlastWait(next, ['when'], (within) => within === windowFor(text))
  const fields = Object.keys(plain(read(text), ['carry']) ?? {}).map((name) => ['carry', name])
  return [['when'], ...fields].reduce((t, path) => outlastWait(t, path, (within) => secondsOf(within) >= day), next)
}

/** Sets a value. The wait for a follow-up restarts with the first event, and windows outlast a delay of entry. */
export function setWithWaits(text: string, path: Path, to: unknown): string {
  if (path[0] === 'hold_for') return setDelay(text, to)
  const next = set(text, path, to)
  const doc = read(text)
  const steps = path.slice(0, -2)
  const [first, second] = [plain(doc, [...steps, 0]), plain(doc, [...steps, 1])]
  if (steps.at(-1) !== 'sequence' || !isMapping(first) || !isMapping(second) || !first.event) return next
  const starts: unknown[] = [first.event].flat()
  const absent: unknown[] = [second.absent].flat()
  const restarts = absent.length > starts.length && starts.every((name) => absent.includes(name))
  const withAbsent = (...names: unknown[]) => set(next, [...steps, 1, 'absent'], [...new Set(names.flat())])
  if (path.at(-1) === 'event' && restarts) return withAbsent(...absent.filter((name) => !starts.includes(name)), to)
  if (path.at(-1) !== 'absent' || second.absent !== '' || !hasOnly(first, 'event')) return next
  const restarting = withAbsent(to, starts)
  return doc.has('max_entries')
    ? restarting
    : set(restarting, ['max_entries'], { count: 1, within: '1d', new_entries_only: true })
}
