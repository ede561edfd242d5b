import { send } from '../ask'
import { catalog } from '../rule/catalog.svelte'
import type { Checked } from '../rule/draft.svelte'
import { read, set } from '../rule/text'
import { onceIn } from './templates'

/**
 * Returns a campaign's audience with a frequency cap, if it depends on a model's current rows and has no limit. Stock
 * can change many times a day, so the node refuses a message without one.
 */
export async function withNeededCap(text: string, signal?: AbortSignal): Promise<string> {
  const doc = read(text)
  const mayHaveModels = catalog.models.length > 0 || catalog.modelsTrouble !== ''
  if (!mayHaveModels || doc.has('max_entries') || doc.has('cooldown')) return text
  const { capPeriod } = await send<Checked>('console/check', text, signal)
  return capPeriod ? set(text, ['max_entries'], onceIn(capPeriod)) : text
}
