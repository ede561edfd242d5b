import { createConnection } from './connection.js'
import type { Client, ClientOptions, Part, Usher } from './types.js'

export type * from './types.js'

/**
 * Returns a browser client and connects it. Create one per page. Outside a browser it never connects and reports no
 * memberships, so a module that a server also imports can call it.
 */
export function createClient({ gateway, writeKey, ...options }: ClientOptions): Client {
  const loaded = new Set<Part>()
  const subscribers = new Set<() => void>()
  const notify = () => subscribers.forEach((subscriber) => subscriber())
  const onLoaded = (part: Part) => () => {
    loaded.add(part)
    notify()
  }
  const base = `${gateway.replace(/\/+$/, '')}/v1`
  const query = `?writeKey=${encodeURIComponent(writeKey)}`
  const inBrowser = typeof document !== 'undefined' && typeof EventSource !== 'undefined'
  const usher = inBrowser ? createConnection(base, query, onLoaded('memberships'), onLoaded('attributes')) : offline()
  usher.on('entered', '*', notify).on('exited', '*', notify).connect(options)
  return Object.assign(usher, {
    loaded: (part: Part) => loaded.has(part),
    subscribe(subscriber: () => void) {
      subscribers.add(subscriber)
      return () => void subscribers.delete(subscriber)
    },
  })
}

function offline(): Usher {
  const usher: Usher = {
    on: () => usher,
    off: () => usher,
    get: () => undefined,
    has: () => false,
    connect() {},
    reset() {},
  }
  return usher
}
