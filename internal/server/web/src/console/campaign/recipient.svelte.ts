// The recipient's values that a message can send. Formulas read attributes, so a trait gets one when it is first sent.

import { stringify } from 'yaml'
import type { Schemas } from '../api'
import { ask, question } from '../ask'
import { setsTraits } from '../catalog'
import type { Choice, Row } from '../destinations/form'
import { listAll, rest } from '../rest'

/** An attribute of users. It has `trait` while it is not stored yet. */
interface Value {
  name: string
  trait?: string
}

const quietMax = 2000 // messages in an hour, up to which three days are read
const reserved = (
  'as bool break bytes const continue double dyn else false for function if import in int let list loop map ' +
  'namespace null null_type package return string true type uint var void while'
).split(' ')

let values = $state.raw<Value[]>([])

const formulaOf = (value: Value): string => `user.?${value.name}`

async function recentTraits(signal?: AbortSignal): Promise<string[]> {
  let found = await question('catalog', {}, signal)
  if (found.messages <= quietMax) found = await question('catalog', { over: 3 * 86_400 }, signal)
  const updates = found.events.filter((n) => setsTraits(n))
  return updates.flatMap((n) => n.properties.map((p) => p.name))
}

/** Returns the names of the traits in a sample of stored users, which may be older than the log. */
export const sampledTraits = async (signal?: AbortSignal): Promise<string[]> =>
  (await ask<{ traits: string[] }>('console/traits', {}, signal)).traits

const sendable = (trait: string): boolean => !trait.includes('.') && !trait.startsWith('list_') // marks uploaded lists

/** Returns the name of a trait's attribute, such as first_name for firstName. It is empty without a Latin letter. */
function attributeName(trait: string, taken: string[]): string {
  const words = trait.replace(/([a-z\d])([A-Z])/g, '$1 $2').toLowerCase()
  let name = (words.match(/[a-z][a-z\d]*/g) ?? []).join('_').slice(0, 40)
  while (taken.includes(name)) name = `user_${name}`
  return name
}

/** Reads the attributes of users, and their recent and stored traits. */
export async function loadRecipientValues(signal?: AbortSignal): Promise<void> {
  const [stored, recent, sampled] = await Promise.all([
    listAll<Schemas['DefinitionSummary']>('definitions', 'definitions', signal),
    recentTraits(signal),
    sampledTraits(signal),
  ])
  const offered = values.flatMap((v) => v.trait ?? []) // a field may use one that the new sample lacks
  const found: Value[] = []
  const taken = [...reserved]
  for (const { key, kind, scope } of stored) {
    const name = key.replace(/^attribute:/, '')
    if (kind === 'attribute' && !scope) found.push({ name })
    else taken.push(name)
  }
  for (const trait of [...offered, ...recent, ...sampled].filter(sendable)) {
    const name = attributeName(trait, taken)
    if (name && !found.some((v) => v.name === name)) found.push({ name, trait })
  }
  values = found.sort((a, b) => a.name.localeCompare(b.name))
}

export const recipientChoices = (): Choice[] => values.map((v) => [formulaOf(v), `Recipient: ${v.name}`])

/** Returns the documents of the attributes that some fields read and that are not stored yet. */
export const newAttributes = (rows: Row[]): string[] =>
  values
    .filter((v) => v.trait && rows.some((row) => row.source === formulaOf(v)))
    .map((v) => stringify({ attribute: v.name, value: { trait: v.trait } }, { compat: 'yaml-1.1' }))

/** Stores the new attributes of some fields. It looks again first, so that it replaces nobody's attribute. */
export async function storeNewAttributes(rows: Row[]): Promise<void> {
  if (!newAttributes(rows).length) return
  await loadRecipientValues()
  const text = newAttributes(rows).join('---\n')
  if (text) await rest('POST', 'definitions', { text })
}
