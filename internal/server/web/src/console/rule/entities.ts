import type { Schemas } from '../api'
import { rest } from '../rest'

export interface Entity {
  entity: string
  id?: string
  events?: string[]
  owned?: boolean
  created_by?: string | string[]
  groups?: boolean
}

/** Returns the definitions of a kind. They are sorted by key, so one page holds them, however many audiences exist. */
export async function listDeclared<T>(kind: 'entity' | 'cap' | 'consent'): Promise<T[]> {
  const page = await rest<Schemas['DefinitionList']>('GET', `definitions?after=${kind}:&limit=100`)
  const read = (key: string) => rest<Schemas['StoredDefinition']>('GET', `definitions/${encodeURIComponent(key)}`)
  const stored = await Promise.all(page.definitions.filter((d) => d.kind === kind).map((d) => read(d.key)))
  return stored.map((d) => d.definition as T)
}
