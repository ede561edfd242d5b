import { when } from '../words'

const zoneNames = new Intl.DateTimeFormat('en', { timeZoneName: 'short' })

/** Returns the time at which something is due, with the reader's zone: "17 Dec 09:00:00 GMT+1". */
export function due(ms: number, now = Date.now()): string {
  const zone = zoneNames.formatToParts(ms).find((part) => part.type === 'timeZoneName')!
  return `${when(ms, now)} ${zone.value}`
}
