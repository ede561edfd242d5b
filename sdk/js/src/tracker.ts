import { createConnection, type Host } from './connection.js'
import { createQueue, queueMax } from './queue.js'
import type { ClientOptions, Tracker } from './types.js'

type Call = { type: string; userId?: string; [field: string]: unknown }
type Ids = { anonymousId?: string; userId?: string }
type Options = Pick<ClientOptions, 'waitForConsent' | 'withdrawn'>

// crypto.randomUUID exists only on HTTPS pages.
const hexDigit = () => (crypto.getRandomValues(new Uint8Array(1))[0]! % 16).toString(16)
const uuid = () => 'xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx'.replace(/x/g, hexDigit)

/** Returns a connection that also sends events, and keeps the visitor's IDs on pages without an event SDK. */
export function createTracker(base: string, query: string, { waitForConsent, withdrawn }: Options, host: Host) {
  const queue = createQueue(`${base}/batch${query}`)
  let granted = waitForConsent ? undefined : true // undefined until the visitor decides
  let consentManagement: object | undefined
  let held: Call[] = [] // calls that wait for that decision
  let refuser: Ids = {} // who has refused tracking; only in memory, to address their withdrawals
  let fallback = '' // the cookie, if the browser refuses it
  const connection = createConnection(base, query, {
    ...host,
    ids: { getAnonymousId: () => readIds().anonymousId, getUserId: () => readIds().userId },
    paused: () => !granted,
    onSignOut() {
      held = []
      refuser = {}
    },
  })
  const signOut = connection.usher.reset

  // The IDs are never cached, so that a logout in another tab applies to the next event.
  function readIds(): Ids {
    try {
      const [, anonymousId, user] = /(?:^|; )usher_visitor=([\w-]{36})\.([^;]*)/.exec(fallback || document.cookie) ?? []
      return { anonymousId, userId: user ? decodeURIComponent(user) : undefined }
    } catch {
      return {} // the cookie is malformed, or the frame is sandboxed
    }
  }

  // Without an anonymous ID, it deletes the cookie.
  function writeIds(anonymousId = '', userId = '') {
    const secure = location.protocol === 'https:' ? '; Secure' : ''
    const cookie = `usher_visitor=${anonymousId}.${encodeURIComponent(userId)}`
    const age = anonymousId ? 365 * 86400 : 0
    if (origin !== 'null') document.cookie = `${cookie}; Max-Age=${age}; Path=/; SameSite=Lax${secure}`
    fallback = ''
    if (anonymousId && !readIds().anonymousId) fallback = cookie
  }

  function send(call: Call) {
    if (connection.hasSdk()) return connection.warn('event not sent: this page has an event SDK, so call that instead')
    const before = readIds()
    const userId = (call.userId ?? before.userId) || undefined
    const otherPerson = before.userId && before.userId !== userId
    const anonymousId = (!otherPerson && before.anonymousId) || uuid()
    if (call.type !== 'track' || !before.anonymousId) writeIds(anonymousId, userId)
    const context = { ...(call.context as object), consentManagement }
    if (call.userId !== '' || call.traits) queue.add({ ...call, anonymousId, userId, context })
    if (!before.anonymousId) connection.restart()
    if (call.type === 'identify') connection.followSdk(true)
  }

  // Refusing to be tracked must not discard an opt-out. This sends one ID and the withdrawing traits, if there are any.
  function sendWithdrawals({ type, traits }: Call, { userId, anonymousId }: Ids) {
    const withdrawals = Object.entries(traits ?? {}).filter(([name, value]) =>
      [withdrawn?.[name] ?? false].flat().includes(value),
    )
    const id = userId ? { userId } : anonymousId && { anonymousId }
    if (type === 'identify' && id && withdrawals.length && !connection.hasSdk())
      queue.add({ type, ...id, traits: Object.fromEntries(withdrawals), withdrawal: true })
  }

  function sendRefused(call: Call) {
    const { userId } = call
    if (userId || (userId === '' && refuser.userId)) refuser = { userId }
    sendWithdrawals(call, refuser)
  }

  function record(call: Call, messageId = uuid()) {
    const { pathname: path, href: url, search } = location
    const page = { path, url, search, title: document.title, referrer: document.referrer }
    if (call.type === 'page') call.properties = { ...page, ...(call.properties as object) }
    Object.assign(call, { messageId, timestamp: new Date(), context: { page, locale: navigator.language } })
    // One person's consent does not cover the previous person's calls.
    if (call.userId !== undefined && held.some(({ userId }) => userId && userId !== call.userId)) held = []
    if (granted) send(call)
    else if (granted === false) sendRefused(call)
    else if (held.length < queueMax) held.push(JSON.parse(JSON.stringify(call)))
  }

  function reset() {
    writeIds(granted && readIds().anonymousId ? uuid() : '')
    signOut()
  }

  const tracker: Tracker = {
    page: (name, properties) => record({ type: 'page', name, properties }),
    track: (event, properties, options) => record({ type: 'track', event, properties }, options?.messageId),
    identify: (id, traits) => record({ type: 'identify', userId: id === null ? '' : id?.toString(), traits }),
    consent(decision, categories) {
      consentManagement = categories && { allowedConsentIds: categories }
      if (granted === decision) return
      granted = decision
      const calls = held.splice(0)
      connection.restart()
      connection.followSdk()
      if (granted) return calls.forEach(send)
      refuser = readIds()
      for (const text of queue.clear()) {
        const unsent = JSON.parse(text)
        sendWithdrawals(unsent, unsent)
      }
      calls.forEach(sendRefused)
      writeIds()
      connection.clear()
    },
  }
  return Object.assign(connection.usher, tracker, { reset })
}
