import type { Schemas } from '../api'
import { Refusal } from '../ask'
import { rest } from '../rest'

export type Resource = Schemas['Resource']

const pathOf = (kind: string, name: string) => `resources/${kind}/${encodeURIComponent(name)}`

export const getResource = (kind: string, name: string) => rest<Resource>('GET', pathOf(kind, name))

/** Stores a resource, unless it has changed since `stored` was read. Without `stored` it must be new. */
export async function putResource(kind: string, name: string, text: string, stored?: Resource): Promise<void> {
  try {
    await rest('PUT', pathOf(kind, name), { text, version: stored?.version ?? 0 })
  } catch (error) {
    if (!(error instanceof Refusal) || (error.answer as { code?: string }).code !== 'conflict') throw error
    const why = stored ? 'was changed by someone else. Reload the page to edit the new version' : 'already exists'
    throw new Error(`${name} ${why}.`, { cause: error })
  }
}

/** Says which transitions an edit of a destination would drop. It returns '' for none. */
export async function dropsOf(name: string, text: string): Promise<string> {
  const planned = await rest<Schemas['ChangeResult']>('PUT', pathOf('destination', name), { text, dryRun: true })
  return planned.drops?.[0]?.problem ?? ''
}

export const deleteResource = (kind: string, name: string) => rest('DELETE', pathOf(kind, name))
