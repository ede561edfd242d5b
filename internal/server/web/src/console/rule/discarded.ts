// The history that applying a draft would discard, with the counts of its impact preview.

import { counted } from '../nouns'
import { count, sentence } from '../words'
import type { Draft } from './draft.svelte'

/** Returns one warning for each discarded condition, except those of which the finished preview has found no user. */
export function discardedHistory(draft: Draft): string[] {
  const warnings: string[] = []
  for (const { history, message, remedy = '' } of draft.checked?.findings ?? []) {
    if (!history) continue
    const found = draft.forecast?.discards?.[history]
    if (draft.counted && !found) continue
    let extent = 'The affected users are still being counted.'
    if (draft.counted && found) {
      const waits = found.waits ? `, and ends ${count(found.waits, 'pending wait')}` : ''
      extent = `This affects ${counted(found.users, draft.scope)}${waits}.`
    }
    warnings.push(`${sentence(message)} ${extent} ${sentence(remedy)}`)
  }
  return warnings
}
