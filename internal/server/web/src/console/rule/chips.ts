// What the builder's buttons insert. An empty name is opened for the author to choose.

import { daytime } from '../timing/hours'
import { localZone, ownZone } from '../timing/zone'
import { notInVisit } from './cart'
import { lastViewed } from './device'
import type { Mapping } from './text'

/** An entity does not have its owner's zone. */
const zoneFor = (scope: string) => (scope ? localZone() : ownZone())

/** Returns the conditions for an audience of an entity, or with '' of users, under the titles of their groups. */
const conditionGroups = (scope: string): Record<string, Mapping> => ({
  Events: {
    ...(scope && { 'number of active users': { distinct: 'context.actor', of: '', within: '7d', gte: 3 } }),
    'performed an event': { event: '', within: 'session' },
    'did not perform an event': { event: '', count: 0, within: '30d' },
    'the same item several times': { event: '', count: 3, per: '', within: '7d' },
    'sum of a property': { sum: '', of: '', gte: 100 },
    'event sequence': { sequence: [{ event: '' }, { event: '' }] },
    'event without follow-up': { sequence: [{ event: '' }, { absent: '', for: '15m' }], lasts: '1d' },
  },
  Visits: {
    'viewed a page': { page: '' },
    'viewed a path that begins with': { page: '*', where: { path: { starts_with: '' } } },
    'session property': { session: 'pages', gte: 3 },
    'is not in a visit': notInVisit,
  },
  Time: {
    'time of day': { time: { hour: { gte: 9, lt: 17 }, tz: zoneFor(scope) } },
    'has a date coming up': { trait: '', within_next: '7d' },
  },
  Profile: {
    'has a trait': { trait: '' },
    'had a trait change': { changed: '', to: null, within: '7d' },
    'has an item in a list': { trait: '', some: {} },
    'has an attribute': { attribute: '' },
    'audience membership': { audience: '' },
    ...(!scope && { 'is a known user': { user: 'known' }, 'is an anonymous visitor': { user: 'anonymous' } }),
  },
  ...(!scope && {
    'Device and place': {
      'device type': lastViewed('device.type', 'page'),
      'operating system': lastViewed('os.name', 'page'),
      'app version': { ...lastViewed('app.version', 'screen'), version: true },
      country: lastViewed('location.country', 'page'),
    },
  }),
  Groups: {
    'any of these': { any: [{ event: '' }, { event: '' }] },
    'none of these': { none: [{ event: '', within: 'lifetime' }] },
  },
})

export const conditionChips = (scope: string): Mapping => Object.assign({}, ...Object.values(conditionGroups(scope)))

/** Further words by which a search finds a condition. */
const synonyms: Record<string, string> = {
  'performed an event': 'bought purchased ordered clicked',
  'did not perform an event': 'never inactive lapsed',
  'sum of a property': 'total spent revenue average',
  'event sequence': 'funnel steps',
  'event without follow-up': 'abandoned',
  'viewed a path that begins with': 'page url',
  'session property': 'referrer campaign utm source',
  'time of day': 'hours weekdays weekend night',
  'audience membership': 'segment list',
  'is a known user': 'signed logged in',
  'is an anonymous visitor': 'guest',
  'device type': 'mobile phone tablet desktop',
  'operating system': 'os ios android',
  country: 'location',
}

/** Returns the groups with those conditions in which each word of a search begins a word. `ofModels` is one more. */
export function findConditions(scope: string, search: string, ofModels: Mapping = {}) {
  const wordsOf = (text: string) => text.toLowerCase().split(/[\s-]+/)
  const matches = (text: string) =>
    wordsOf(search).every((typed) => wordsOf(text).some((word) => word.startsWith(typed)))
  const groups = Object.entries({ ...conditionGroups(scope), Models: ofModels }).map(([title, all]) => ({
    title,
    conditions: Object.entries(all).filter(([text]) => matches(`${title} ${text} ${synonyms[text] ?? ''}`)),
  }))
  return groups.filter(({ conditions }) => conditions.length > 0)
}

/** The conditions that an empty rule offers without opening the menu. */
export const firstChips = ['performed an event', 'viewed a page', 'has a trait']

/** The values of attributes and carried fields. Their windows outlast a session, as a delayed entry may. */
export const valueChips: Record<string, unknown> = {
  'the last value of a property': { last: '', of: '', within: '7d' },
  'a list of recent values': { last: '', of: '', keep: 5, within: '7d' },
  'a sum': { sum: '', of: '', within: '30d' },
  'a number of events': { event: '', within: '30d' },
  'a trait': { trait: '' },
  'an attribute': { attribute: '' },
}

const addressName = /(^|_)(e?mail|phone|mobile|token|address|recipient)(_?(number|address))?s?$/

/** Returns the value of a new carried field. One that is named like an address ignores public keys. */
export function carriedValue(name: string, kind: string): unknown {
  const words = name.replace(/([a-z])([A-Z])/g, '$1_$2').toLowerCase()
  return addressName.test(words) ? { ...(valueChips[kind] as object), trusted_only: true } : valueChips[kind]
}

export const settingChips = (scope: string): [text: string, key: string, value: unknown][] => [
  ['start and end dates', 'schedule', { tz: localZone() }],
  ['sending hours', 'enter_during', { ...daytime(), tz: zoneFor(scope) }],
  ['delay entry', 'hold_for', '10s'],
  ['delay exit', 'linger', '30s'],
  ['frequency cap', 'max_entries', { count: 1, per: 'day' }],
  ['wait before re-entry', 'cooldown', '1d'],
  ['holdout', 'holdout', { percent: 10, new_entries_only: true }],
  ['goal', 'goal', { event: '', within: '7d' }],
]

/** The optional parts of a line, with the menu entries that add and remove them. */
export const additions: Record<string, { add: string; drop?: string; initial?: unknown }> = {
  count: { add: 'Set frequency', drop: 'Require once or more', initial: 2 },
  where: { add: 'Filter by property' },
  some: { add: 'Filter by field' },
  within: { add: 'Set time window', drop: 'Count only this session', initial: '10m' },
  'step.within': { add: 'Set time window', drop: 'Remove this step’s time limit', initial: '10m' },
  since: { add: 'Count since an event', drop: 'Count regardless of other events', initial: '' },
  from: { add: 'Require an earlier value', drop: 'Accept any earlier value', initial: null },
  to: { add: 'Require a new value', drop: 'Accept any new value', initial: null },
  per: { add: 'Count each value of a property separately', drop: 'Count all values together', initial: '' },
  groups: { add: 'Require several values', drop: 'Require one value', initial: 2 },
  lasts: { add: 'Set how long it matches', drop: 'Remove how long it matches', initial: '1d' },
  step: { add: 'Add a step', initial: { event: '' } },
  factor: { add: 'Multiply by a quantity', drop: 'Do not multiply' },
  keep: { add: 'Keep several values', drop: 'Keep one value', initial: 5 },
  sum: { add: 'Measure revenue', drop: 'Do not measure revenue', initial: '' },
  'max_entries.new_entries_only': { add: 'Count new entries only', drop: 'Count entries by edits too', initial: true },
  new_entries_only: { add: 'Measure new entries only', drop: 'Measure existing members too', initial: true },
  on_exit: { add: 'Send with exits too', drop: 'Send with entries only', initial: true },
  on_change: { add: 'Send again when it changes', drop: 'Do not send changes', initial: true },
  from_pages: { add: 'Trust traits set by browsers', drop: 'Ignore traits set by browsers', initial: true },
  trusted_only: { add: 'Protect as an address', drop: 'Accept values from any visitor', initial: true },
}
