import type { Schemas } from '../api'
import { rest } from '../rest'

export interface Attribute {
  name: string
  title: string
  /** Its entity; empty for users. */
  scope: string
  version: number
}

/** The start of an attribute's key among the definitions. */
export const prefix = 'attribute:'

const attributesMax = 256

/** Lists all attributes. Definitions are sorted by key, so one page holds them, however many audiences exist. */
export async function listAttributes(): Promise<Attribute[]> {
  const query = new URLSearchParams({ after: prefix, limit: String(attributesMax) })
  const { definitions } = await rest<Schemas['DefinitionList']>('GET', `definitions?${query}`)
  return definitions
    .filter((d) => d.kind === 'attribute')
    .map((d) => ({ name: d.key.slice(prefix.length), title: d.name ?? '', scope: d.scope ?? '', version: d.version }))
}
