import type { Status } from '../destinations/words'

type Paused = Pick<Status, 'restored' | 'pending' | 'waiting' | 'waitingUntil' | 'waitingUnknown'>

/**
 * Reports whether a restore makes it safer to skip some paused messages than to send them. It does not if they all wait
 * for a morning that is still ahead, because none of them was due between the backup and now.
 */
export function advisesSkip(messages: Paused[], now: number): boolean {
  const restored = messages.filter((m) => m.restored)
  if (!restored.some((m) => m.waiting)) return restored.length > 0
  return restored.some((m) => m.pending || m.waitingUnknown || (m.waitingUntil && Date.parse(m.waitingUntil) <= now))
}
