// The browser client. Every page with usher.js downloads this file, so it is written for size.

import type { ConnectOptions, Transition, Usher, Value } from './types.js'

type Callback = (...args: never[]) => void
type Getters = Partial<Record<string, () => string | null | undefined>>

/** What the client uses of Segment's SDK, which may be a loader that gets its `instance` later. */
interface Segment {
  instance?: Segment
  user?(): Getters | undefined
  on?(event: string, listener: (argument?: unknown) => void): void
}

declare const window: Window & { analytics?: object; rudderanalytics?: object; BroadcastChannel?: unknown }

/**
 * Returns a client that waits for `connect`. `base` ends in /v1, and `query` has the write key. The callbacks run
 * after all memberships or all attributes were replaced.
 */
export function createConnection(base: string, query: string, onMembers?: () => void, onValues?: () => void): Usher {
  const otherTabs: Partial<BroadcastChannel> = window.BroadcastChannel ? new BroadcastChannel('usher' + query) : {}
  const members = new Map<string, Transition>()
  let values = new Map<string, Value | undefined>() // public attributes
  let listeners: [type: string, pattern: string, listener: Callback][] = []
  let options: ConnectOptions = {}
  let signedOut = false // the token function is not called until the next sign-in
  let source: EventSource | undefined
  let sourceId: string | undefined // set while the stream is anonymous
  let asUser = false // members holds a signed-in user's memberships
  let hooked: Segment | undefined
  let lastUser: string | undefined
  let timer: ReturnType<typeof setTimeout> | undefined
  let attempt = 0
  let generation = 0 // responses of an earlier generation are dropped

  const matches = (pattern: string, name: string) => pattern === '*' || pattern === name

  const isFunction = (value: unknown): value is () => unknown => typeof value === 'function'

  function call(listener: Callback, ...args: unknown[]) {
    try {
      listener(...(args as never[]))
    } catch (error) {
      setTimeout(() => {
        throw error
      })
    }
  }

  function apply(change: Transition) {
    if (change.type === 'entered') members.set(change.audience, change)
    else members.delete(change.audience)
    for (const [type, audience, listener] of listeners) {
      if (change.type === 'entered' && !members.has(change.audience)) return // a listener signed out
      if (type === change.type && matches(audience, change.audience)) call(listener, change)
    }
  }

  function replaceMembers(list: Transition[], cause: string) {
    const started = generation
    const at = new Date().toJSON()
    for (const audience of members.keys()) {
      if (!list.some((c) => c.audience === audience)) apply({ audience, type: 'exited', at, cause })
    }
    for (const c of list) if (started === generation && !members.has(c.audience)) apply(c)
    onMembers?.()
  }

  // An unchanged value keeps its identity, and listeners run only after all values are replaced.
  function replaceValues(object: Record<string, Value>) {
    const before = values
    const changed: string[] = []
    values = new Map(Object.entries(object))
    for (const [name] of new Map([...before, ...values])) {
      if (JSON.stringify(before.get(name)) === JSON.stringify(values.get(name))) values.set(name, before.get(name))
      else changed.push(name)
    }
    for (const name of changed) {
      for (const [type, pattern, listener] of listeners) {
        if (type === 'changed' && matches(pattern, name)) call(listener, values.get(name), name)
      }
    }
    onValues?.()
  }

  function clear() {
    replaceValues({})
    replaceMembers([], 'reset')
  }

  function close() {
    source?.close()
    source = sourceId = undefined
  }

  function listen(token: string, id?: string) {
    close()
    const stream = (source = new EventSource(`${base}/me/stream${query}&token=${encodeURIComponent(token)}`))
    sourceId = id
    asUser = !id
    for (const type of ['memberships', 'entered', 'exited', 'attributes']) {
      stream.addEventListener(type, (event) => {
        attempt = 0
        const data = JSON.parse(event.data)
        if (type === 'memberships') replaceMembers(data, 'resync')
        else if (type === 'attributes') replaceValues(data.attributes)
        else apply(data)
      })
    }
    // EventSource reconnects by itself, except after an error response.
    stream.onerror = () => {
      if (stream.readyState !== 2) return
      close()
      retry()
    }
  }

  function retry() {
    clearTimeout(timer)
    timer = setTimeout(open, Math.min(30000, 50 * 2 ** attempt++) * (0.5 + Math.random()))
  }

  // Returns '' if nobody is signed in, and throws if the token endpoint failed.
  async function userToken() {
    let token: unknown = signedOut ? '' : options.token
    try {
      if (isFunction(token)) token = token()
      const result = (await token) as Response | undefined // or a string, which has no ok
      if (result?.ok === false) throw result
      return String((result?.ok ? await result.text() : result) || '').trim()
    } catch (error) {
      if ([401, 403].includes(((error as { response?: Response }).response || (error as Response)).status)) return ''
      throw error
    }
  }

  async function open() {
    clearTimeout(timer)
    const started = ++generation
    try {
      const token = await userToken()
      if (started !== generation) return
      if (/^[\w-]+\.[\w-]+\.[\w=-]+$/.test(token)) return listen(token)
      if (asUser) clear()
      const id = options.anonymousId || anonymousId()
      if (!id) return retry()
      if (id !== sourceId) {
        const body = JSON.stringify({ anonymousId: id })
        const response = await (await fetch(`${base}/me/token${query}`, { method: 'POST', body })).json()
        if (started !== generation) return
        if (!response.token) return retry()
        listen(response.token, id)
      }
      // Other text is the body of a 401 or of a transient error: ask again later.
      if (token) timer = setTimeout(open, 30000)
    } catch {
      if (started === generation) retry()
    }
  }

  function restart() {
    close()
    attempt = 0
    open()
  }

  function segment() {
    const sdk: Segment | undefined = options.analytics || window.analytics
    return sdk?.instance || sdk
  }

  // Calls a getter of Segment's user, or else of RudderStack's client.
  function sdkValue(segmentGetter: string, rudderGetter: string) {
    const user = segment()?.user?.()
    if (isFunction(user?.[segmentGetter])) return user[segmentGetter]()
    return ((options.analytics || window.rudderanalytics) as Getters | undefined)?.[rudderGetter]?.()
  }

  const anonymousId = () => sdkValue('anonymousId', 'getAnonymousId')

  // Returns '' for an anonymous visitor, and nothing until the SDK has loaded. Segment's getter writes this tab's
  // user back to the storage that tabs share, which would undo another tab's logout: never call it in the background.
  const userId = () => (anonymousId() ? String(sdkValue('id', 'getUserId') || '') : undefined)

  function hookSdk() {
    const sdk = segment()
    if (!sdk?.on || sdk === hooked) return
    hooked = sdk
    sdk.on('reset', reset)
    sdk.on('identify', followSdk)
  }

  function tokenSubject() {
    try {
      return String(
        JSON.parse(atob((options.token as string).split('.')[1]!.replace(/-/g, '+').replace(/_/g, '/'))).sub,
      )
    } catch {
      // There is no fixed token.
    }
  }

  function followSdk(identified?: unknown) {
    const [before, now] = [lastUser, (lastUser = userId())]
    if ((before === undefined && !identified) || now === undefined) return
    if (before && before !== now && tokenSubject() !== now) reset()
    // The poll may have seen the new user before the SDK announced it.
    if (now && (before !== now || (identified && (signedOut || !asUser))) && isFunction(options.token)) {
      signedOut = false
      restart()
    } else if (sourceId && !options.anonymousId && sourceId !== anonymousId()) restart()
  }

  function signOut() {
    options = { analytics: options.analytics, token: isFunction(options.token) ? options.token : undefined }
    signedOut = true
    restart()
    clear()
  }

  function reset() {
    lastUser = userId()
    otherTabs.postMessage?.(0)
    signOut()
  }

  const usher: Usher = {
    on(type: string, pattern: string, listener: Callback) {
      listeners = [...listeners, [type, pattern, listener]]
      for (const [name, c] of members) if (type === 'entered' && matches(pattern, name)) call(listener, c)
      for (const [name] of values) {
        if (type === 'changed' && matches(pattern, name)) call(listener, values.get(name), name)
      }
      return usher
    },
    off(type: string, audience: string, listener: Callback) {
      listeners = listeners.filter((l) => l[0] !== type || l[1] !== audience || l[2] !== listener)
      return usher
    },
    has: (audience) => members.has(audience),
    get: <T>(name: string) => values.get(name) as T | undefined,
    connect(given) {
      options = { analytics: options.analytics, ...given }
      signedOut = false
      hookSdk()
      lastUser = userId()
      restart()
    },
    reset,
  }

  otherTabs.onmessage = signOut
  // Another tab may log out before it has hooked the SDK, or without this script. Segment stores the ID as JSON text.
  addEventListener(
    'storage',
    (e) => e.key === 'ajs_user_id' && e.oldValue?.[0] === '"' && e.newValue?.[0] !== '"' && signOut(),
  )
  // The SDK may load later, and RudderStack raises no events.
  setInterval(() => {
    hookSdk()
    if (!hooked || lastUser === undefined) followSdk()
  }, 1000)
  return usher
}
