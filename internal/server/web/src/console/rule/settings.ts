// The parts of a definition beside `when`, as lines of the sentence.

import type { Document } from 'yaml'
import { capitalized, nouns } from '../nouns'
import { datesText } from '../timing/dates'
import { hoursText } from '../timing/hours'
import {
  asYaml,
  goalWords,
  hasOnly,
  type Line,
  namingLine,
  sentence,
  slot,
  span,
  valueWords,
  without,
} from './sentence'
import { isMapping, type Mapping, type Path, plain, remove, same, set } from './text'

type Words = Pick<Line, 'parts' | 'may'>

/** The periods of a frequency cap. */
export const periods: Record<string, string> = { session: 'per session', day: 'per day (UTC)', lifetime: 'ever' }

const durations: [key: string, before: string, after: string][] = [
  ['hold_for', 'Users enter after matching for', ''],
  ['linger', 'Members stay for', 'after they stop matching'],
  ['cooldown', 'Users cannot re-enter for', ''],
]

const mappings: Record<string, (c: Mapping, path: Path) => Words | undefined> = {
  value: valueWords,
  schedule: scheduleWords,
  enter_during: entryHoursWords,
  max_entries: capWords,
  holdout: holdoutWords,
  goal: goalWords,
}

function scheduleWords(c: Mapping): Words {
  const announced = c.announce ? 'and is announced to all who qualify' : ''
  return {
    parts: ['The audience has members only', slot('dates', datesText(c) || '…', [], 'schedule'), announced],
    may: [],
  }
}

function entryHoursWords(c: Mapping): Words {
  return {
    parts: ['Users enter only', slot('hours', hoursText(c), [], 'enter_during'), 'and wait at other times'],
    may: [],
  }
}

function capWords(c: Mapping, path: Path): Words | undefined {
  if (!hasOnly(c, 'count', 'within' in c ? 'within' : 'per', 'new_entries_only')) return undefined
  const period = 'within' in c ? `within ${span(c.within)}` : (periods[String(c.per)] ?? '…')
  const count = slot('number', c.count === 1 ? 'once' : `${String(c.count ?? '…')} times`, path, 'count')
  const counted = c.new_entries_only ? ['(counting new entries only)'] : []
  return {
    parts: ['Users enter at most', count, slot('period', period, path, 'per'), ...counted],
    may: ['new_entries_only'],
  }
}

function holdoutWords(c: Mapping, path: Path): Words | undefined {
  if (!hasOnly(c, 'percent', 'salt', 'new_entries_only')) return undefined
  const percent = slot('number', c.percent === undefined ? '…' : `${String(c.percent)}%`, path, 'percent')
  const who = c.new_entries_only ? 'of newly entering users' : 'of matching users'
  return { parts: ['Hold out', percent, `${who} as a control group`], may: ['new_entries_only'] }
}

function carriedWords(c: Mapping, path: Path): Words | undefined {
  const value = valueWords(without(c, 'on_exit', 'on_change', 'from_pages', 'trusted_only'), path)
  if (!value) return undefined
  const name = String(path.at(-1))
  const start = [c.on_exit ? 'Entries and exits carry' : 'Entries carry', slot('field', name, path, 'field'), 'with']
  if ('model' in c && !c.trusted_only) return { parts: [...start, ...value.parts], may: [...value.may, 'on_exit'] }
  const when = 'trait' in c ? ['on_exit', 'on_change'] : ['on_exit']
  const changes = c.on_change ? ['and send its changes'] : []
  const readsTraits = 'trait' in c || 'attribute' in c
  const trust = c.from_pages ? '(also traits set by browsers)' : '(not traits set by browsers)'
  if (c.trusted_only) {
    const parts = [...start, ...value.parts, '(only from servers and verified users)', ...changes]
    return { parts, may: [...value.may, ...when, 'trusted_only'] }
  }
  return {
    parts: [...start, ...value.parts, readsTraits ? trust : '', ...changes],
    may: [...value.may, ...when, ...(readsTraits ? ['from_pages'] : []), ...(c.from_pages ? [] : ['trusted_only'])],
  }
}

/** Returns the name of a definition's entity, or '' for users. */
export const scopeOf = (doc: Document): string => String(plain(doc, ['scope']) ?? '').replace(/^user$/, '')

/** Returns a definition with another scope. It is hidden from browsers, which never see an entity. */
export function withScope(text: string, scope: string): string {
  const hidden = set(text, ['public'], false)
  return scope ? set(hidden, ['scope'], scope) : remove(hidden, ['scope'])
}

/** Returns a line for each setting. One that the controls cannot show is given as YAML. */
export function settings(doc: Document): Line[] {
  const many = nouns(scopeOf(doc))
  const inScope = (text: string) => text.replace(/^Users/, capitalized(many)).replace(/users(?= as a control)/, many)
  const line = (path: Path, words: Words | undefined): Line => {
    const shown = words ?? { parts: [], may: [], yaml: asYaml({ [path.join('.')]: plain(doc, path) }) }
    return {
      depth: 0,
      join: '',
      path,
      ...shown,
      parts: shown.parts.map((p) => (typeof p === 'string' ? inScope(p) : p)),
    }
  }
  const mapping = (path: Path, describe: (typeof mappings)[string]): Line[] => {
    const value = plain(doc, path)
    if (value === undefined || (value === null && path[0] === 'value')) return []
    if (!isMapping(value)) return [line(path, undefined)]
    const words = describe(value, path)
    const naming = words && namingLine(value, path, 1)
    return naming ? [line(path, words), naming] : [line(path, words)]
  }
  const carry = plain(doc, ['carry'])
  return [
    ...durations
      .filter(([key]) => plain(doc, [key]) !== undefined)
      .map(([key, before, after]) =>
        line([key], { parts: [before, slot('duration', span(plain(doc, [key])), [], key), after], may: [] }),
      ),
    ...Object.entries(mappings).flatMap(([key, describe]) => mapping([key], describe)),
    ...Object.keys(isMapping(carry) ? carry : {}).flatMap((name) => mapping(['carry', name], carriedWords)),
  ]
}

export const allLines = (doc: Document): Line[] => [...sentence(doc), ...settings(doc)]

/** Returns the keys of a definition that neither a line nor another control shows. */
export function unshown(doc: Document): string[] {
  const shown = [
    'audience',
    'attribute',
    'name',
    'scope',
    'status',
    'public',
    'follow', // a campaign's page says which audience it follows
    'when',
    'carry',
    ...Object.keys(mappings),
  ]
  const all = plain(doc, [])
  return Object.keys(without(isMapping(all) ? all : {}, ...shown, ...durations.map(([key]) => key)))
}

/** Reports whether browsers can read a definition once it is applied. Only a stored audience is visible by default. */
export const isPublic = (doc: Document, stored: boolean): boolean =>
  (plain(doc, ['public']) ?? (stored && !doc.has('attribute'))) === true

/** Reports whether an edit changes the holdout or the goal of an audience that has either. */
export function endsMeasurement(before: Document, after: Document): boolean {
  const measurement = (doc: Document) => [plain(doc, ['holdout']), plain(doc, ['goal'])]
  return measurement(before).some(Boolean) && !same(measurement(before), measurement(after))
}

/** Lists the words that an edit replaced, as long as the definition has the same lines. */
export function changes(before: Document, after: Document): string[] {
  const words = (doc: Document) =>
    new Map(
      allLines(doc).flatMap((l) =>
        l.parts.flatMap((p) => (typeof p === 'string' ? [] : [[`${l.path.join('.')} ${p.kind} ${p.key}`, p.text]])),
      ) as [string, string][],
    )
  const [was, is] = [words(before), words(after)]
  if (was.size !== is.size || [...is.keys()].some((at) => !was.has(at))) return []
  return [...is].flatMap(([at, text]) => (was.get(at) === text ? [] : [`${text} instead of ${was.get(at)}`]))
}
