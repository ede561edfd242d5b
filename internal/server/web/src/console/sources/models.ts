// Reads and stores models.

import type { Schemas } from '../api'
import { ask } from '../ask'
import { dryRun } from '../campaign/plan'
import type { Stored } from '../drafts'
import { withChanges } from '../manage/document'
import { getResource } from '../manage/resource'
import { rest } from '../rest'
import type { Model } from '../rule/models'
import { keyColumn } from './form'

export type ModelStatus = Schemas['ModelsStatus']

export type ModelDetail = Schemas['ModelDetail']

export async function listModels(signal?: AbortSignal): Promise<ModelStatus[]> {
  const { models } = await rest<Schemas['ModelsList']>('GET', 'models', undefined, signal)
  return models
}

/** It samples rows and events, so do not poll it. */
export const describeModel = (name: string, signal?: AbortSignal): Promise<ModelDetail> =>
  rest<ModelDetail>('GET', `models/${encodeURIComponent(name)}`, undefined, signal)

/** Returns all models, with the values of their columns. */
export async function describeModels(signal?: AbortSignal): Promise<Model[]> {
  async function describe({ name, sync }: ModelStatus): Promise<Model> {
    const detail = await describeModel(name, signal)
    if (!sync) return detail
    const { spec } = await getResource('sync', sync)
    return { ...detail, key: keyColumn(spec) }
  }
  const models = await listModels(signal)
  return Promise.all(models.map(describe))
}

/** Returns a model's document with some id paths. A declared model keeps its other fields. */
export async function modelText(name: string, ids: string[], declared: boolean): Promise<string> {
  const stored = declared ? await ask<Stored>('console/definition', { key: `model:${name}` }) : undefined
  return withChanges(stored?.yaml ?? '', {}, { model: name, id: ids.length ? ids : undefined })
}

/** Stores a new sync and its model in one apply, so that a refusal leaves neither. */
export async function createWithModel(model: string, sync: string): Promise<void> {
  const text = `${model}\n---\n${sync}`
  const { items, revision } = await dryRun(text)
  const replaced = items.find(({ kind, change }) => kind === 'sync' && change !== 'added')
  if (replaced) throw new Error(`${replaced.name} already exists.`)
  await rest('POST', 'definitions', { text, revision, wait: true })
}
