// The history that applying a draft would discard, with the counts of its impact preview.

import { counted } from '../nouns'
import { count } from '../words'
import type { Draft, Finding } from './draft.svelte'

interface Warning {
  finding: Finding
  extent: string
}

/** Returns one warning for each discarded condition, except those of which the finished preview has found no user. */
export function discardedHistory(draft: Draft): Warning[] {
  const warnings: Warning[] = []
  for (const finding of draft.checked?.findings ?? []) {
    const { history } = finding
    if (!history) continue
    const found = draft.forecast?.discards?.[history]
    if (draft.counted && !found) continue
    let extent = 'The affected users are still being counted.'
    if (draft.counted && found) {
      const [affects, ends] = found.atMost ? ['may affect', 'may restart'] : ['affects', 'ends']
      const waits = found.waits ? `, and ${ends} ${count(found.waits, 'pending wait')}` : ''
      extent = `This ${affects} ${counted(found.users, draft.scope)}${waits}.`
    }
    warnings.push({ finding, extent })
  }
  return warnings
}
