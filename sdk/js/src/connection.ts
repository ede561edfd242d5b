// The browser client. Every page with usher.js downloads this file, so it is written for size.

import { claims } from './claims.js'
import { isOpen, type Life, openChannel } from './life.js'
import type { ConnectOptions, Part, Status, Transition, Usher, Value } from './types.js'

type Callback = (...args: never[]) => void
type Getters = Partial<Record<string, () => string | null | undefined>>

/** What the client uses of Segment's SDK, which may be a loader that gets its `instance` later. */
interface Segment {
  instance?: Segment
  track?: unknown
  user?(): Getters | undefined
  on?(event: string, listener: (argument?: unknown) => void): void
}

declare const window: Window & { analytics?: object; rudderanalytics?: object }

/** What the npm package adds to `usher.js`. */
export interface Host {
  ids?: Getters // for pages without an event SDK
  paused?(): boolean
  onChange?(replaced?: Part): void // without a part, the status changed
  onSignOut?(): void
  onTokenRequest?(request: Promise<string>): void
}

/** How long the visitor's state waits for the user's at a sign-in, in milliseconds. */
const mergeWait = 5000

/** Returns a client that waits for `connect`, and a host's controls. `base` ends in /v1; `query` has the write key. */
export function createConnection(base: string, query: string, life: Life, host: Host = {}) {
  const otherTabs = openChannel('usher' + query, followLogout)
  const members = new Map<string, Transition>()
  let values = new Map<string, Value | undefined>() // public attributes
  let listeners: [type: string, pattern: string, listener: Callback][] = []
  let options: ConnectOptions = {}
  let signedOut = false // the token function is not called until the next sign-in
  let source: EventSource | undefined
  let sourceId: string | undefined // set while the stream is anonymous
  let shownUser: string | undefined // the signed-in user whose memberships are in members
  let position: { id?: string; user?: string; eventId: string } | undefined // the last event that was applied, and whose
  let cachedFor: string | undefined // Segment's stored user when the page was left
  let hooked: Segment | undefined
  let lastUser: string | undefined
  let timer: ReturnType<typeof setTimeout> | undefined
  let attempt = 0
  let generation = 0 // responses of an earlier generation are dropped
  let status: Status = 'connecting'
  const warned = new Set<string>()
  // At a sign-in, the visitor loses their state before the user gets it. This holds those losses back.
  let merge: { exits: Map<string, Transition>; values?: Record<string, Value> } | undefined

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

  function warn(message: string, reason = message) {
    if (!warned.has(reason)) console.warn(`Usher: ${message}`)
    warned.add(reason)
  }

  function report(next: Status, advice?: string) {
    if (advice) warn(`${next}: ${advice}`, next)
    if (status === next) return
    status = next
    host.onChange?.()
  }

  function reportOpen() {
    attempt = 0 // a resumed stream may have no event to show that it works
    if (sourceId && lastUser && !signedOut) report('no_token', "the option token must return the user's token")
    else report('connected')
  }

  function awaitMerge() {
    const current = (merge = { exits: new Map(), ...merge })
    setTimeout(() => merge === current && endMerge(), mergeWait)
  }

  function endMerge() {
    const ended = merge
    merge = undefined
    if (ended?.values) replaceValues(ended.values)
    ended?.exits.forEach((exit) => members.has(exit.audience) && apply(exit))
  }

  function apply(change: Transition) {
    if (merge?.exits.delete(change.audience) && change.type === 'entered') return
    if (merge && change.type === 'exited' && (change.cause === 'resync' || (sourceId && change.cause === 'merge')))
      return void merge.exits.set(change.audience, change)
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
      else merge?.exits.delete(audience)
    }
    for (const c of list) if (started === generation && !members.has(c.audience)) apply(c)
    host.onChange?.('memberships')
  }

  // An unchanged value keeps its identity, and listeners run only after all values are replaced.
  function replaceValues(object: Record<string, Value>) {
    const before = values
    const changed: string[] = []
    if (merge) merge.values = object
    values = new Map([...(merge ? before : []), ...Object.entries(object)])
    for (const [name] of new Map([...before, ...values])) {
      if (JSON.stringify(before.get(name)) === JSON.stringify(values.get(name))) values.set(name, before.get(name))
      else changed.push(name)
    }
    for (const name of changed) {
      for (const [type, pattern, listener] of listeners) {
        if (type === 'changed' && matches(pattern, name)) call(listener, values.get(name), name)
      }
    }
    host.onChange?.('attributes')
  }

  function clear() {
    merge = shownUser = position = undefined
    replaceValues({})
    replaceMembers([], 'reset')
  }

  function close() {
    source?.close()
    source = sourceId = undefined
  }

  function listen(token: string, id?: string) {
    close()
    const user = id ? undefined : claims(token).sub
    const after = position && position.id === id && position.user === user ? `&lastEventId=${position.eventId}` : ''
    const stream = (source = new EventSource(`${base}/me/stream${query}&token=${encodeURIComponent(token)}${after}`))
    sourceId = id
    let opened = false
    stream.onopen = () => (opened = true)
    for (const type of ['memberships', 'entered', 'exited', 'attributes']) {
      stream.addEventListener(type, (event) => {
        const data = JSON.parse(event.data)
        const signedIn = id ? type === 'exited' && data.cause === 'merge' : !shownUser && members.size + values.size > 0
        if (signedIn) awaitMerge()
        else if (shownUser !== user) endMerge()
        if (source !== stream) return // a listener signed out
        shownUser = user
        if (type !== 'attributes') position = { id, user, eventId: event.lastEventId }
        if (type === 'memberships') replaceMembers(data, 'resync')
        else if (type === 'attributes') replaceValues(data.attributes)
        else apply(data)
        if (source === stream) reportOpen()
      })
    }
    // EventSource reconnects by itself, except after an error response.
    stream.onerror = () => {
      if (status === 'connected' || status === 'no_token') report('connecting')
      else if (stream.readyState !== 2) unreachable()
      if (stream.readyState !== 2) return
      close()
      retry()
      // EventSource hides the response. After it was open, the usual reason is an expired token, which retry replaces.
      if (!opened) request(stream.url).then((response) => response?.body?.cancel())
    }
  }

  const unreachable = () => report('unreachable', `${base} is not available`)

  // Returns a successful response, or reports why there is none.
  async function request(url: string, init?: RequestInit) {
    const response = await fetch(url, init).catch(() => {})
    if (response?.ok) return response
    if (host.paused?.()) return
    if (response && response.status < 500) report('refused', await response.text().catch(String))
    else unreachable()
  }

  function retry() {
    clearTimeout(timer)
    timer = setTimeout(open, Math.min(30000, 50 * 2 ** attempt++) * (0.5 + Math.random()))
  }

  // Returns '' if nobody is signed in, and throws if the token endpoint failed.
  async function userToken(started = generation) {
    let token: unknown = signedOut ? '' : options.token
    try {
      if (isFunction(token)) token = token()
      const result = (await token) as Response | undefined // or a string, which has no ok
      if (result?.ok === false) throw result
      return String((result?.ok ? await result.text() : result) || '').trim()
    } catch (error) {
      if ([401, 403].includes(((error as { response?: Response }).response || (error as Response)).status)) return ''
      if (started === generation)
        report('token_failed', `the token function got ${(error as Response).status || error}`)
      throw error
    }
  }

  async function open() {
    clearTimeout(timer)
    const started = ++generation
    if (host.paused?.()) return report('no_consent')
    if (!isOpen(life.phase)) return
    try {
      const requested = userToken()
      host.onTokenRequest?.(requested)
      const token = await requested
      if (started !== generation) return
      if (/^[\w-]+\.[\w-]+\.[\w=-]+$/.test(token)) return listen(token)
      if (shownUser) clear()
      const id = options.anonymousId || anonymousId()
      if (!id && attempt > 6) report('no_visitor', 'call page(), or pass your event SDK as the option analytics')
      if (!id) return retry()
      if (id !== sourceId) {
        const body = JSON.stringify({ anonymousId: id })
        const response = await (await request(`${base}/me/token${query}`, { method: 'POST', body }))?.json()
        if (started !== generation) return
        if (!response?.token) return retry()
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
    report('connecting')
    open()
  }

  function segment() {
    const sdk: Segment | undefined = options.analytics || window.analytics
    return sdk?.instance || sdk
  }

  const hasSdk = () => options.anonymousId || options.analytics || segment()?.track || window.rudderanalytics

  // Calls a getter of Segment's user, or else of RudderStack's client or the host.
  function sdkValue(segmentGetter: string, rudderGetter: string) {
    if (host.paused?.()) return // an SDK's getter may store an ID
    const user = segment()?.user?.()
    if (isFunction(user?.[segmentGetter])) return user[segmentGetter]()
    return (hasSdk() ? ((options.analytics || window.rudderanalytics) as Getters) : host.ids)?.[rudderGetter]?.()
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

  function followSdk(identified?: unknown) {
    const [before, now] = [lastUser, (lastUser = userId())]
    if ((before === undefined && !identified) || now === undefined) return
    // A change of the host's IDs that the poll finds was made by another tab, which must not be signed out.
    const leave = identified || hasSdk() ? reset : signOut
    if (before && before !== now && claims(options.token).sub !== now) leave()
    // The poll may have seen the new user before the SDK announced it.
    const signedIn = now && (before !== now || (identified && (signedOut || !shownUser)))
    if (signedIn) signedOut = false
    if (signedIn && isFunction(options.token)) restart()
    else if (sourceId && !options.anonymousId && sourceId !== anonymousId()) restart()
  }

  function signOut() {
    options = { analytics: options.analytics, token: isFunction(options.token) ? options.token : undefined }
    signedOut = true
    host.onSignOut?.()
    restart()
    clear()
  }

  function reset() {
    lastUser = userId()
    otherTabs?.postMessage(0)
    signOut()
  }

  // Another page has signed the user out.
  function followLogout() {
    if (!hasSdk()) lastUser = '' // the next user may have signed in already
    signOut()
  }

  // Returns the user that Segment's SDK shares between pages, as JSON text, or '' if there is none.
  function storedUser() {
    try {
      const text = hooked && !host.paused?.() && localStorage.getItem('ajs_user_id')
      if (text && text[0] === '"') return text
    } catch {
      // The browser refuses storage.
    }
    return ''
  }

  // Another page has changed Segment's stored user, which was `before`. The next user may have signed in already.
  function followStoredUser(before: string) {
    const now = storedUser()
    lastUser = ''
    if (before) signOut()
    if (!now || now === before) return
    signedOut = false
    restart()
  }

  // A browser keeps the stream of a cached page open, and over HTTP/1.1 it has only six connections to the gateway.
  function suspend() {
    generation++
    clearTimeout(timer)
    close()
    cachedFor = storedUser()
  }

  // A cached page gets no messages, so it looks for a logout or a sign-in before it connects.
  function resume() {
    if (cachedFor !== undefined && cachedFor !== storedUser()) followStoredUser(cachedFor)
    if (!hooked) followSdk()
    restart()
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
    status: () => status,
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

  life.on((before) => {
    if (life.phase === 'cached') suspend()
    else if (!isOpen(before)) resume()
  })
  // Another tab may log out before it has hooked the SDK, or without this script. Segment stores the ID as JSON text.
  // Chrome delivers this event to a cached page after it is restored.
  addEventListener(
    'storage',
    (e) =>
      e.key === 'ajs_user_id' && e.oldValue?.[0] === '"' && e.newValue?.[0] !== '"' && followStoredUser(e.oldValue),
  )
  // The SDK may load later, and RudderStack raises no events.
  setInterval(() => {
    hookSdk()
    if (!hooked || lastUser === undefined) followSdk()
    if (source?.readyState === 1) reportOpen()
  }, 1000)
  return { usher, hasSdk, followSdk, followLogout, userToken, restart, clear, warn }
}
