import type { Schemas } from '../api'
import { refusalOf } from '../rest'
import { reach, who } from '../who.svelte'

export type Report = Schemas['MeasureReport']
export type Interval = NonNullable<Report['rateDifference']>

export interface Progress {
  scanned: number
  total: number
}

/** Reads an audience's lift report, without the members of `exclude` if set, and passes on the progress of the scan. */
export async function readReport(
  key: string,
  exclude: string,
  onProgress: (progress: Progress) => void,
  signal: AbortSignal,
): Promise<Report> {
  const query = new URLSearchParams({ progress: 'true', ...(exclude && { exclude }) })
  const response = await reach(`console/v1/audiences/${encodeURIComponent(key)}/lift?${query}`, { signal })
  if (response.status === 401) await who.look()
  if (!response.ok || !response.body) throw await refusalOf(response)
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  const read = () => reader.read().catch(() => ({ done: true as const, value: undefined }))
  let rest = ''
  for (let chunk = await read(); !chunk.done; chunk = await read()) {
    const lines = (rest + chunk.value).split('\n')
    rest = lines.pop()!
    for (const line of lines.filter(Boolean)) {
      const message = JSON.parse(line) as { progress?: Progress; report?: Report; error?: string }
      if (message.report) return message.report
      if (message.error) throw new Error(message.error)
      if (message.progress) onProgress(message.progress)
    }
  }
  throw new Error('The connection ended before the report was complete.')
}

const fixed = (digits: number, signDisplay?: 'exceptZero') => {
  const format = new Intl.NumberFormat('en', {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
    signDisplay,
  })
  return (n: number) => format.format(n).replace('-', '−')
}

export const amount = fixed(2)
export const signedAmount = fixed(2, 'exceptZero')

/** Formats rates with enough digits to tell apart the ends of an interval of the given width. */
export function rateFormats(width: number) {
  const digits = width >= 0.01 || width === 0 ? 1 : width >= 0.001 ? 2 : 3
  const [plain, signed] = [fixed(digits), fixed(digits, 'exceptZero')]
  return {
    percent: (rate: number) => `${plain(100 * rate)}%`,
    points: (difference: number) => signed(100 * difference),
  }
}
