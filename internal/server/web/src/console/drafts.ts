import type { Schemas } from './api'

export interface Stored {
  yaml: string
  version: number
  by?: string
  at?: string
  rule?: { depth: number; join?: string; text: string }[]
  terms?: string[]
  schedule?: Schemas['ScheduleStatus']
}

/** What somebody has begun and not applied, by the audience's key, empty for a new one: it is there when he comes back. */
export const drafts = new Map<string, { text: string; stored: Stored }>()
