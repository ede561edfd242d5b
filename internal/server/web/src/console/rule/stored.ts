// Suggestions from a sample of stored keys, for what recent events do not show: synced traits, sessions, attributes.

import { question } from '../ask'
import type { Property } from '../catalog'

const sampleMax = 20
const partitionsMax = 16

/** Returns some keys of a scope that match a condition, with the values that it observed. */
async function sample(scope: string, when: object, signal: AbortSignal) {
  const definitions = JSON.stringify({ audience: 'usher-console-sample', scope: scope || undefined, when })
  const people = []
  for (let partition = 0, of = 1; partition < Math.min(of, partitionsMax) && people.length < sampleMax; partition++) {
    const part = await question('preview', { definitions, partition, estimate: true }, signal)
    people.push(...part.people.filter((p) => p.enters))
    of = part.of
  }
  return people.slice(0, sampleMax)
}

/** Summarizes values as the catalog does, the most frequent first. */
function summary(name: string, all: unknown[]): Property {
  const counts = new Map<string, number>()
  for (const text of all.map((value) => JSON.stringify(value))) counts.set(text, (counts.get(text) ?? 0) + 1)
  const kinds = new Set(all.map((v) => (Array.isArray(v) ? 'list' : typeof v === 'string' ? 'text' : typeof v)))
  const values = [...counts]
    .sort(([, a], [, b]) => b - a)
    .slice(0, 8)
    .map(([text, n]) => ({ value: JSON.parse(text), share: n / all.length }))
  return { name, kind: kinds.size === 1 ? [...kinds][0]! : 'mixed', share: 1, distinct: counts.size, values }
}

/** Samples the values of a subject, such as `trait` or `session`, at a path. */
export async function storedValues(scope: string, subject: string, path: string, signal: AbortSignal) {
  const people = await sample(scope, { [subject]: path, exists: true }, signal)
  const found = people.map((p) => p.because[0]?.observed).filter((value) => value !== undefined && value !== null)
  const whole = found.filter((value) => !String(value).endsWith('…')) // a long text is clipped
  return whole.length ? summary(path, whole) : undefined
}

/** Samples the traits of a scope's keys. */
export async function storedTraits(scope: string, signal: AbortSignal): Promise<Property[]> {
  const people = await sample(scope, { bucket: { percent: 100, salt: 'sample' } }, signal)
  const states = await Promise.all(people.map(({ key }) => question('session', { key }, signal)))
  const values = new Map<string, unknown[]>()
  for (const [name, value] of states.flatMap((state) => Object.entries(state.traits ?? {}))) {
    values.set(name, [...(values.get(name) ?? []), value])
  }
  return [...values].map(([name, all]) => summary(name, all))
}
