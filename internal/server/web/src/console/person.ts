// What the node answers about people. Instants are Unix milliseconds.

import type { Schemas } from './api'
import { byTime, observation, value } from './words'

export type Known = Schemas['ActorsInspection']

export type Why = Schemas['MembershipExplanation']

/** How it would be right after something that has not happened. */
export type Would = Schemas['MembershipWould']

/** What time alone does, unless something happens before. */
export type Ahead = Schemas['MembershipAhead']

export type Gate = Schemas['MembershipGate']

/** An event that counts, and where it stands in the log. */
export type Counted = Schemas['MembershipExplainedEvent']

export type Explained = Schemas['MembershipExplained']

/** The conditions that have none below them. */
export function leaves(x: Explained): Explained[] {
  return x.of?.length && x.group !== 'held' ? x.of.flatMap(leaves) : [x]
}

export type Recorded = Schemas['JournalEvent']

/** A transition as it was published. */
export type Change = Schemas['Transition']

export type Timeline = Schemas['JournalTimeline']

/** A time in which somebody was in an audience; without an end, still. */
export interface Stay {
  from: number
  to?: number
  why: string
  byTime: boolean // time alone ended it
  least?: number // time alone does not end it before
}

export interface Lane {
  audience: string
  shadow: boolean
  stays: Stay[]
}

/** The stays of a person in each audience, in order. */
export function stays(changes: Change[]): Map<string, Stay[]> {
  const all = new Map<string, Stay[]>()
  for (const c of [...changes].reverse()) {
    const of = all.get(c.audience) ?? []
    all.set(c.audience, of)
    const at = Date.parse(c.at)
    const last = of.at(-1)
    if (c.type === 'entered') {
      const why = (c.because ?? []).filter((r, _, all) => (all.some((x) => x.decisive) ? r.decisive : r.true)).map((r) => observation(r.condition, r.observed))
      of.push({ from: at, why: why.join(', '), byTime: false, least: c.expiresAt ? Date.parse(c.expiresAt) : undefined })
    } else if (last && last.to === undefined) {
      ;[last.to, last.byTime] = [at, byTime(c.cause)]
    }
  }
  return all
}

/** A time in which somebody was here. */
export interface Visit {
  from: number
  to: number
  events: number
}

/** The visits in some events, the latest first: between two lies a gap as long as the idle time. */
export function visits(events: Recorded[], idle: number): Visit[] {
  const all: Visit[] = []
  for (const e of events) {
    const last = all.at(-1)
    if (e.type === 'traits' && !(last && last.from - e.at < idle)) continue
    if (last && last.from - e.at < idle) [last.from, last.events] = [Math.min(last.from, e.at), last.events + 1]
    else all.push({ from: e.at, to: e.at, events: 1 })
  }
  return all
}

/** A part of an overview over visits: time goes evenly in it, from one place to another. */
export interface Part {
  from: number
  to: number
  x: number // px
  width: number
  visit?: Visit
  quiet?: boolean // else, without a visit, it is still to come
}

const folded = 96 // px of what is quiet, or still to come
const narrowest = 40 // px of a visit

/** Shares the width among visits, the latest first, and what lies between them and after the last. */
export function partsOf(visits: Visit[], after: { now: number; end: number; here: boolean } | undefined, width: number): Part[] {
  const all: (Omit<Part, 'x' | 'width'> & { share: number })[] = []
  for (const visit of [...visits].reverse()) {
    const before = all.at(-1)
    if (before) all.push({ from: before.to, to: visit.from, quiet: true, share: 0 })
    all.push({ from: visit.from, to: Math.max(visit.to, visit.from + 1), visit, share: Math.log(2 + visit.events) })
  }
  const last = all.at(-1)
  if (last && after) {
    const now = Math.max(after.now, last.to)
    if (after.here) last.to = now
    else if (now > last.to) all.push({ from: last.to, to: now, quiet: true, share: 0 })
    all.push({ from: now, to: Math.max(after.end, now + 1), share: 0 })
  }
  const shares = all.reduce((sum, p) => sum + p.share, 0)
  const room = width - folded * all.filter((p) => !p.share).length
  let x = 0
  return all.map(({ share, ...part }) => {
    const wide = share ? Math.max(narrowest, (room * share) / shares) : folded
    x += wide
    return { ...part, x: x - wide, width: wide }
  })
}

/** What an event said of somebody's traits that came into force. */
export interface Told {
  at: number
  traits: [string, unknown][]
}

/** The traits that events set, in the order of time: what a page says never takes the place of what a server said. */
export function traitsTold(events: Recorded[], now: Record<string, unknown>): Told[] {
  const all = events
    .filter((e) => e.type === 'identify' || e.type === 'traits')
    .map((e) => ({ at: e.occurred, page: e.body.origin === 'public', traits: Object.entries((e.body.traits as object) ?? {}) }))
    .sort((a, b) => a.at - b.at)
  const byServers = new Set(all.flatMap((t) => (t.page ? [] : t.traits.map(([name]) => name))))
  const byPages = new Map(all.flatMap((t) => (t.page ? t.traits : [])))
  // What pages said last and is not so, a server said before the first of these events.
  const settled = new Set([...byPages].filter(([name, v]) => !byServers.has(name) && value(v ?? null) !== value(now[name] ?? null)).map(([name]) => name))
  return all.map(({ at, page, traits }) => {
    if (!page) for (const [name] of traits) settled.add(name)
    return { at, traits: page ? traits.filter(([name]) => !settled.has(name)) : traits }
  })
}

/** What an event says beside its name. */
const told = (e: Recorded): Record<string, unknown> => ({ ...(e.body.properties as object), ...(e.body.traits as object) })

/** What an event carries, by name. */
export const particulars = (e: Recorded) => Object.entries(told(e)).map(([name, v]) => `${name} ${value(v)}`).join(', ')

/** The same, where there is little room: some names go first. */
export function values(e: Recorded, first: string[] = []): string {
  const all = told(e)
  return [...new Set([...first.filter((name) => name in all), ...Object.keys(all)])].map((name) => value(all[name])).join(', ')
}

export const nameOf = (e: { type: string; name?: string }) => e.name || (e.type === 'traits' ? 'Traits' : e.type[0]!.toUpperCase() + e.type.slice(1))

/** The name in a user's or entity's traits, or ''. */
export function fullName(traits: Known['traits'] = {}): string {
  const text = (...names: string[]) => names.map((name) => traits[name]).find((v): v is string => typeof v === 'string' && v.trim() !== '') ?? ''
  return text('name', 'full_name', 'fullName') || `${text('first_name', 'firstName')} ${text('last_name', 'lastName')}`.trim()
}
