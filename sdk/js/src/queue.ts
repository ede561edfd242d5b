import { isOpen, type Life } from './life.js'

/** An event in the gateway's format. */
export type Call = { type?: string; userId?: string; anonymousId?: string; context?: object; [field: string]: unknown }

export const queueMax = 1000 // events; the oldest are discarded
const batchBytesMax = 30000 // browsers allow a page 64 KiB of keepalive requests, which other SDKs share
const timeout = 15000

const parse = (event: string): Call => JSON.parse(event)

interface Hooks {
  /** Returns what an attempt to send these events waits for. The beacons of a page that is hidden or left do not wait. */
  prepare?(events: Call[]): Promise<void> | undefined
  /** Returns the part of an event that must be sent even if the event does not fit in a beacon. */
  essential?(event: Call): Call | undefined
}

/** Returns a queue that sends events to a gateway's /v1/batch, in order, and retries while the page is open. */
export function createQueue(endpoint: string, life: Life, { prepare, essential }: Hooks = {}) {
  let queue: string[] = [] // events as JSON text, not yet acknowledged
  let sending = false

  const body = (events: string[]) => `{"batch":[${events.join(',')}],"sentAt":"${new Date().toISOString()}"}`

  // Returns the oldest events that fit in one request, at least one.
  function nextBatch() {
    let bytes = 0
    const end = queue.findIndex((event, i) => (bytes += new Blob([event]).size) > batchBytesMax && i > 0)
    return queue.slice(0, end < 0 ? queue.length : end)
  }

  // Returns the seconds to wait before a retry (0 if the gateway names none), or null if no retry would help.
  async function post(events: string[]) {
    const abort = new AbortController()
    const timer = setTimeout(() => abort.abort(), timeout)
    try {
      // A text/plain request without custom headers needs no CORS preflight.
      const response = await fetch(endpoint, { method: 'POST', body: body(events), signal: abort.signal })
      if (response.status === 429 || response.status >= 500) return Number(response.headers.get('Retry-After')) || 0
      if (!response.ok) console.warn('Usher refused events:', await response.text())
      return null
    } catch {
      return 0
    } finally {
      clearTimeout(timer)
    }
  }

  const canSend = () => queue.length > 0 && isOpen(life.phase)

  async function drain() {
    if (sending) return
    sending = true
    let failures = 0
    while (canSend()) {
      queue = queue.slice(-queueMax)
      const preparing = prepare?.(nextBatch().map(parse))
      if (preparing) await preparing
      if (!canSend()) break
      const source = queue // clear() may replace it during the request
      const events = nextBatch()
      const retryAfter = await post(events)
      if (retryAfter === null) {
        source.splice(0, events.length)
        failures = 0
      } else {
        const backoff = Math.min(30000, 250 * 2 ** failures++) * (0.5 + Math.random())
        await new Promise((resolve) => setTimeout(resolve, Math.max(backoff, retryAfter * 1000)))
      }
    }
    sending = false
  }

  // The browser refuses a beacon that exceeds the page's quota.
  function sendBeacons(events: string[], later: string[] = []) {
    const missed = navigator.sendBeacon(endpoint, body(events)) ? later : [...events, ...later]
    const parts = missed.flatMap((event) => essential?.(parse(event)) ?? []).map((part) => JSON.stringify(part))
    if (parts.length > 0) navigator.sendBeacon(endpoint, body([...new Set(parts)]))
  }

  // A closing page cancels its requests, and a phone may end a hidden one without notice. The events stay queued in
  // case it comes back: Usher deduplicates them.
  life.on((before) => {
    if (!isOpen(before)) drain()
    else if (life.phase !== 'visible' && queue.length > 0) {
      const events = nextBatch()
      sendBeacons(events, queue.slice(events.length))
    }
  })

  return {
    /** Empties the queue, and returns its events. */
    clear() {
      const unsent = queue
      queue = []
      return unsent.map(parse)
    },
    /** Replaces each queued event with the result of a function. */
    update(change: (event: Call) => Call) {
      queue.forEach((event, i) => (queue[i] = JSON.stringify(change(parse(event)))))
    },
    add(event: object) {
      const text = JSON.stringify({ ...event, sentAt: undefined, writeKey: undefined })
      queue.push(text)
      if (life.phase === 'cached') sendBeacons([text])
      else drain()
    },
  }
}
