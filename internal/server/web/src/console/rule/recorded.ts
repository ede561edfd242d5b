// The findings about the recent values that a draft misreads. They need the log, so they arrive after the others.

import { send } from '../ask'
import type { Finding } from './draft.svelte'
import { pathOf } from './findings'

export interface RecordedFinding extends Finding {
  /** The message without its advice. */
  problem?: string
  /** The whole draft with the change that ends the finding, and the history that this change would lose. */
  edit?: { label: string; yaml: string; history?: string }
}

const pause = 500 // ms without an edit before the log is read

async function findingsOf(text: string, signal: AbortSignal): Promise<RecordedFinding[]> {
  try {
    const { findings } = await send<{ findings: RecordedFinding[] }>('console/recorded', text, signal)
    return findings.map((f) => ({ ...f, path: pathOf(text, f) }))
  } catch (error) {
    const remedy = (error as Error).message
    return [{ severity: 'note', message: 'the rule was not compared with recent events', remedy }]
  }
}

/** Reports a text's findings, unless the returned function is called first. */
export function compareWithRecorded(text: string, report: (findings: RecordedFinding[]) => void): () => void {
  const ended = new AbortController()
  const timer = setTimeout(async () => {
    const findings = await findingsOf(text, ended.signal)
    if (!ended.signal.aborted) report(findings)
  }, pause)
  return () => {
    ended.abort()
    clearTimeout(timer)
  }
}
