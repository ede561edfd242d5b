import type { Schemas } from '../api'

export type Status = Schemas['SyncsStatus']

export const states: Record<Status['state'], { label: string; tone: string }> = {
  idle: { label: 'Idle', tone: '' },
  queued: { label: 'Queued', tone: 'slow' },
  running: { label: 'Running', tone: 'good' },
  failed: { label: 'Failed', tone: 'bad' },
}

export const schedule = (every?: string) => (!every ? 'On request' : every.includes(' ') ? every : `Every ${every}`)

export const source = (name: string) => `#/sources/${encodeURIComponent(name)}`
