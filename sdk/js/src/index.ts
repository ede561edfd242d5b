import { followDataLayer } from './ga4.js'
import { createTracker } from './tracker.js'
import type { Client, ClientOptions, Part, Tracker, Usher } from './types.js'

export type * from './types.js'

/**
 * Returns a browser client and connects it. Create one per page. Outside a browser it never connects and reports no
 * memberships, so a module that a server also imports can call it.
 */
export function createClient({ gateway, writeKey, dataLayer, ...options }: ClientOptions): Client {
  const loaded = new Set<Part>()
  const subscribers = new Set<() => void>()
  const notify = () => subscribers.forEach((subscriber) => subscriber())
  const onChange = (part?: Part) => {
    if (part) loaded.add(part)
    notify()
  }
  const base = `${gateway.replace(/\/+$/, '')}/v1`
  const query = `?writeKey=${encodeURIComponent(writeKey)}`
  const inBrowser = typeof document !== 'undefined' && typeof EventSource !== 'undefined'
  const usher = inBrowser ? createTracker(base, query, options, { onChange }) : offline()
  usher.on('entered', '*', notify).on('exited', '*', notify).connect(options)
  if (inBrowser && dataLayer) followDataLayer(usher)
  return Object.assign(usher, {
    loaded: (part: Part) => loaded.has(part),
    subscribe(subscriber: () => void) {
      subscribers.add(subscriber)
      return () => void subscribers.delete(subscriber)
    },
  })
}

function offline() {
  const usher: Usher & Tracker = {
    on: () => usher,
    off: () => usher,
    get: () => undefined,
    has: () => false,
    status: () => 'connecting',
    page() {},
    track() {},
    identify() {},
    consent() {},
    connect() {},
    reset() {},
  }
  return usher
}
