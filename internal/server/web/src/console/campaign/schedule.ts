// When a campaign's message goes out, and how often, as far as its audience's definition tells.

import type { Channel } from '../destinations/channel'
import { noun } from '../nouns'
import { cartEventsOf, isNotInVisit } from '../rule/cart'
import { hasOnly, listed, names, span, times } from '../rule/sentence'
import { isMapping, type Mapping, same } from '../rule/text'
import { secondsOf, sessionTimeout } from '../rule/waits'
import { number } from '../words'
import { datesOf } from './dates'

/** A frequency cap that several audiences share. */
export interface Cap {
  cap: string
  audiences: string[]
  max_entries: Mapping
}

export const people = (n: number): string => `${number(n)} ${n === 1 ? 'person' : 'people'}`

const calls = ['event', 'page', 'screen', 'type']
const groups = ['all', 'any', 'none', 'not']

const mappings = (value: unknown): Mapping[] => [value].flat().filter(isMapping)

/** Returns the conditions that all must hold. */
export const required = (when: unknown): Mapping[] => mappings(when).flatMap((c) => (c.all ? required(c.all) : [c]))

const followedCondition = (d: Mapping): Mapping | undefined =>
  d.follow === true ? required(d.when).find((c) => c.audience && c.is !== 'not_member') : undefined

/** Returns the key of the audience that a definition follows, or the empty string. */
export const followedKey = (d: Mapping): string => String(followedCondition(d)?.audience ?? '')

function sumOfWaits(a: unknown, b: unknown): unknown {
  if (!a || !b) return a || b
  const seconds = Math.round(secondsOf(a) + secondsOf(b))
  const parts = { d: seconds / 86_400, h: (seconds / 3600) % 24, m: (seconds / 60) % 60, s: seconds % 60 }
  return Object.entries(parts)
    .map(([unit, n]) => (n >= 1 ? `${Math.floor(n)}${unit}` : ''))
    .join('')
}

/** Joins a follower's conditions, waits and limits with its original's. Only this module can read the result. */
export function withOriginal(d: Mapping, original: Mapping): Mapping {
  const longer = (key: string): unknown => (secondsOf(d[key]) > secondsOf(original[key]) ? d[key] : original[key])
  return {
    audience: [d.audience, original.audience].flat(),
    scope: d.scope,
    when: { all: [original.when, ...required(d.when).filter((c) => c !== followedCondition(d))] },
    hold_for: sumOfWaits(d.hold_for, original.hold_for),
    schedule: d.schedule ?? original.schedule,
    enter_during: d.enter_during ?? original.enter_during,
    linger: longer('linger'),
    cooldown: longer('cooldown'),
    max_entries: [d.max_entries, original.max_entries].flat(),
  }
}

const waitsForVisitEnd = (d: Mapping) => required(d.when).some(isNotInVisit)

export const scopeOf = (d: Mapping): string => (typeof d.scope === 'string' && d.scope !== 'user' ? d.scope : '')

const eventsOf = (value: unknown): string[] => [value].flat().filter((name) => typeof name === 'string')

/** Returns the events with which a rule starts: those of its first condition that needs any. */
export function startingEvents(d: Mapping): string[] {
  const starts = required(d.when).map((c) => {
    if (c.sequence) return eventsOf(mappings(c.sequence)[0]?.event)
    return times(c.count) === 'never' ? [] : eventsOf(cartEventsOf(c)?.[0] ?? c.event ?? c.of)
  })
  return starts.find((events) => events.length) ?? []
}

/** Reports whether two rules follow the same event. */
export const overlap = (a: Mapping, b: Mapping): boolean =>
  scopeOf(a) === scopeOf(b) && startingEvents(a).some((name) => startingEvents(b).includes(name))

/** Describes the wait of a sequence that ends with an absence. */
function absence(c: Mapping): string | undefined {
  const [before, end] = mappings(c.sequence).slice(-2)
  if (!before?.event || !end?.absent) return undefined
  const start = eventsOf(before.event)
  const stops = [end.absent].flat().filter((name) => end.where || !start.includes(name as string))
  const restarts = stops.length < [end.absent].flat().length
  const wait = `${span(end.for)} after ${restarts ? 'the last ' : ''}${names(start)}`
  return stops.length
    ? `${wait}, unless ${end.where ? 'a matching ' : ''}${listed(stops.map(names), 'or')} follows`
    : wait
}

/** Describes the wait of a rule that needs an event or a page view, and none of them lately. */
function lapse([did, stopped]: Mapping[]): string | undefined {
  if (!did || stopped?.count !== 0 || !hasOnly(stopped, 'event', 'page', 'count', 'within')) return undefined
  if (!same([did.event, did.page], [stopped.event, stopped.page]) || !secondsOf(stopped.within)) return undefined
  return `${span(stopped.within)} after the last ${did.event ? names(did.event) : 'page view'}`
}

function visitOf([first = {}]: Mapping[]): string {
  if (cartEventsOf(first)) return 'a visit that leaves a product in their cart'
  const happened = first.event && (first.count === undefined || Number(first.count) > 0)
  return happened ? `a visit with ${names(first.event)}` : 'a visit'
}

function moment(d: Mapping): string {
  const conditions = required(d.when)
  const [they, match] = scopeOf(d) ? ['it', 'matches'] : ['they', 'match']
  const hold = secondsOf(d.hold_for) ? span(d.hold_for) : ''
  const wait = hold ? undefined : (conditions.map(absence).find(Boolean) ?? lapse(conditions))
  if (waitsForVisitEnd(d)) {
    if (wait) return `${wait}, never during a visit`
    return `${hold ? `${hold} after` : 'at'} the end of ${visitOf(conditions)}, if they still match the rule`
  }
  const during = !scopeOf(d) && shortestGap(d.when) < Infinity ? ', even in the middle of a visit' : ''
  const first = conditions.map(absence).find(Boolean)
  if (hold && first) return `${first}, plus ${hold} in which ${they} still ${match} the rule${during}`
  if (hold)
    return `${hold} after ${they} ${scopeOf(d) ? 'starts' : 'start'} to match the rule, if ${they} still ${match}${during}`
  if (wait) return wait + (conditions.length > 1 ? ', if the rest of the rule holds' : '') + during
  const [only, other] = conditions
  if (only?.event && !other && hasOnly(only, 'event', 'within', 'since'))
    return `right after ${names(only.event)}${during}`
  return `as soon as ${they} ${match} the rule${during}`
}

const periods: Record<string, [words: string, seconds: number]> = {
  session: ['per visit', sessionTimeout],
  day: ['a day', 86_400],
  lifetime: ['ever', Infinity],
}

function rate({ count, per, within }: Mapping): string {
  const often = count === 1 ? 'once' : count === 2 ? 'twice' : `${String(count)} times`
  return `${often} ${within ? `in ${span(within)}` : (periods[String(per)]?.[0] ?? '')}`
}

const sharedCaps = (d: Mapping, caps: Cap[]) =>
  caps.filter((c) => [d.audience].flat().some((key) => c.audiences.includes(String(key))))

function frequency(d: Mapping, channel: Channel | undefined, caps: Cap[]): string {
  const scope = scopeOf(d)
  const limits = [
    ...mappings(d.max_entries).map((cap) =>
      cap.count === 1 && cap.per === 'lifetime' ? 'only once' : `at most ${rate(cap)}`,
    ),
    ...sharedCaps(d, caps).map((c) => `at most ${rate(c.max_entries)} over all campaigns of the cap ${c.cap}`),
    ...(secondsOf(d.cooldown) ? [`at least ${span(d.cooldown)} apart`] : []),
  ]
  if (limits.length) return listed(limits, 'and') + (scope ? ` for each ${noun(scope)}` : '')
  const again = `again each time ${scope ? 'it starts' : 'they start'} to match`
  if (!channel) return again
  return channel.limit ? `${again}, up to the channel’s limit of ${rate(channel.limit)}` : `${again}, without any limit`
}

/** Says when a person gets the message, and how often. */
export function schedule(d: Mapping, channel?: Channel, caps: Cap[] = []): string {
  const who = scopeOf(d) ? `Each ${noun(scopeOf(d))}’s owner` : 'A person'
  return datesOf(d).announce
    ? `${who} gets the message once: at the start if the rule matches then, or else as soon as it does.`
    : `${who} gets the message ${moment(d)}, and ${frequency(d, channel, caps)}.`
}

/** Estimates how soon, in seconds, a visitor's own actions can make a condition true again. */
function shortestGap(condition: unknown): number {
  const gaps = mappings(condition).map((c) => {
    const group = groups.find((key) => key in c)
    if (group) return shortestGap(c[group])
    if ('trait' in c || 'changed' in c || 'time' in c || 'bucket' in c) return Infinity
    if ('model' in c) return shortestGap(c.id)
    if (c.sequence) return secondsOf(mappings(c.sequence).at(-1)?.for)
    if (c.held) return Math.max(secondsOf(c.for), shortestGap(c.held))
    // One event decides such a condition until it leaves the window.
    const decisive = [undefined, 0, 1].includes(c.count as number) && !c.since && !c.per
    if (!decisive || !calls.some((key) => key in c)) return 0
    if (isMapping(c.within)) return c.within.this ? 86_400 : 0
    return c.within === 'lifetime' ? Infinity : secondsOf(c.within) || sessionTimeout
  })
  return Math.min(...gaps)
}

/** Reports whether a rule can message a person in the middle of a visit, and again in the same or the next one. */
export function interrupts(d: Mapping, channel: Channel, caps: Cap[]): boolean {
  if (scopeOf(d) || waitsForVisitEnd(d)) return false
  const limits = mappings([...mappings(d.max_entries), channel.limit, ...sharedCaps(d, caps).map((c) => c.max_entries)])
  const spacings = limits.map(({ count, per, within }) =>
    count === 1 ? (periods[String(per)]?.[1] ?? secondsOf(within)) : 0,
  )
  const waits = [d.hold_for, d.linger, d.cooldown].map(secondsOf)
  return Math.max(shortestGap(d.when), ...waits, ...spacings) <= sessionTimeout
}
