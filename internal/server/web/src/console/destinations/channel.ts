// Channels, and the campaigns that send on them.

import type { Schemas } from '../api'
import { getResource, type Resource } from '../manage/resource'
import { listAll, rest } from '../rest'
import type { Hours } from '../timing/hours'
import { carriedChoice, type Row } from './form'

export interface Channel {
  channel: string
  to: string
  address: { trait: string; field?: string; region?: string }
  /** A trait, or `none`. */
  consent: string
  exclude?: string
  limit?: { count: number; within: string }
  send_during?: Hours
  test_addresses?: string[]
  map?: Record<string, unknown>
}

const channelOf = (stored: Resource) => stored.spec as unknown as Channel

export const getChannel = (name: string) => getResource('channel', name).then(channelOf)

export async function listChannels(signal?: AbortSignal): Promise<Channel[]> {
  const stored = await listAll<Resource>('resources/channel', 'resources', signal)
  return stored.map(channelOf)
}

export const listChannelStatuses = (signal?: AbortSignal) =>
  listAll<Schemas['DestinationChannelStatus']>('channels', 'channels', signal)

/** By preset: the field that tells campaigns apart, and the prefix of the other fields. */
const layouts: Record<string, [title: string, prefix: string]> = {
  http: ['campaign', ''],
  klaviyo: ['metric', 'properties.'],
  braze: ['name', 'properties.'],
  segment: ['event', 'properties.'],
  fcm: ['data.campaign', 'data.'],
}

/** Suggests a name for the field that sends one of the menu's values, such as `properties.cart` for `data.?cart`. */
export function fieldName(channel: Channel, source: string): string {
  const [, prefix] = layouts[channel.to] ?? layouts.http!
  return prefix + source.replace(/^(data|user)\.\?/, '')
}

/** Suggests a message: the campaign's name and its carried fields, apart from what the channel sets. */
export function suggestedFields(channel: Channel, name: string, carried: string[]): Row[] {
  const [title, prefix] = layouts[channel.to] ?? layouts.http!
  const data = carried
    .filter((field) => field !== channel.address.trait)
    .map((field) => ({ field: prefix + field, source: carriedChoice(field)[0], value: '' }))
  return [{ field: title, source: 'text', value: name }, ...data].filter(
    (row) => !Object.hasOwn(channel.map ?? {}, row.field.split('.')[0]!),
  )
}

/** Returns the condition under which a declared consent is granted. */
export async function grantedCondition(trait: string, signal?: AbortSignal): Promise<object> {
  const path = `definitions/${encodeURIComponent(`consent:${trait}`)}`
  const { definition } = await rest<Schemas['StoredDefinition']>('GET', path, undefined, signal)
  const values = [(definition as { granted?: unknown }).granted ?? true].flat()
  return { any: values.map((value) => (value === null ? { trait, exists: false } : { trait, eq: value })) }
}
