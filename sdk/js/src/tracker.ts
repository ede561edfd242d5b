import { createConnection, type Host } from './connection.js'
import { createCookie, type Ids } from './cookie.js'
import { createCredential } from './credential.js'
import { followLife, isOpen, openChannel, type Phase } from './life.js'
import { type Call, createQueue, queueMax } from './queue.js'
import type { ClientOptions, Tracker } from './types.js'

type Options = Pick<ClientOptions, 'waitForConsent' | 'withdrawn' | 'renewCookie' | 'cookieDomain'>

// crypto.randomUUID exists only on HTTPS pages.
const hexDigit = () => (crypto.getRandomValues(new Uint8Array(1))[0]! % 16).toString(16)
const uuid = () => 'xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx'.replace(/x/g, hexDigit)

/** Adds a copy of a call to a list, because the page may change the call's objects while it waits. */
function hold(list: Call[], call: Call) {
  if (list.length < queueMax) list.push(JSON.parse(JSON.stringify(call)))
}

/**
 * Returns a connection that also sends events, and keeps the visitor's IDs on pages without an event SDK.
 *
 * The site's pages share only the cookie. Open and prerendered pages hear of a withdrawal or a logout in a message. A
 * page that was not open also compares the cookie with the one that it last saw, before it sends or writes anything: a
 * deleted cookie means a withdrawal, and another anonymous ID a logout. An open page concludes nothing from a missing
 * cookie, which may have expired.
 *
 * No message reaches another subdomain. So with `cookieDomain`, an open page compares the cookie too.
 */
export function createTracker(base: string, query: string, options: Options, host: Host) {
  const life = followLife()
  life.on(changePhase) // before the queue and the stream resume
  const cookie = createCookie(options.renewCookie, options.cookieDomain)
  const credential = createCredential(
    async (): Promise<string> => (granted && isOpen(life.phase) ? connection.userToken() : ''),
    () => queue.update(credential.sign),
  )
  const queue = createQueue(`${base}/batch${query}`, life, {
    prepare: credential.prepare,
    essential: (call) => withdrawalOf(call, call),
  })
  let granted = options.waitForConsent ? undefined : true // undefined until the visitor decides
  let consentManagement: object | undefined
  const held: Call[] = [] // calls that wait for that decision
  const heldWithdrawals: Call[] = [] // those of discarded calls; they wait for the decision too
  const unseen: Call[] = [] // calls that wait for the activation of a prerendered page
  let outdated = false // the user has changed since the page was prerendered
  let refuser: Ids = {} // who has refused tracking; only in memory, to address their withdrawals
  let seen: Ids = {} // the cookie as the page last saw it; up to date only while it compares
  let createdId: string | undefined // the anonymous ID that this page made up
  let otherPages: BroadcastChannel | undefined // carries withdrawals
  const connection = createConnection(base, query, life, {
    ...host,
    ids: { getAnonymousId: () => cookie.read().anonymousId, getUserId: () => cookie.read().userId },
    paused: () => !granted,
    onTokenRequest: credential.follow,
    onSignOut() {
      discardHeld()
      refuser = {}
      outdated = true
      credential.forget()
      cookie.renewal.cancel()
    },
  })
  const signOut = connection.usher.reset

  function noteCookie() {
    seen = granted ? cookie.read() : {}
  }

  function writeIds(anonymousId?: string, userId?: string) {
    cookie.write(anonymousId, userId)
    noteCookie()
  }

  function send(call: Call) {
    if (connection.hasSdk()) return connection.warn('event not sent: this page has an event SDK, so call that instead')
    cookie.moveToDomain()
    const before = cookie.read()
    const userId = (call.userId ?? before.userId) || undefined
    const otherPerson = before.userId && before.userId !== userId
    const anonymousId = (!otherPerson && before.anonymousId) || (createdId = uuid())
    if (call.type !== 'track' || !before.anonymousId) writeIds(anonymousId, userId)
    const context = { ...call.context, consentManagement }
    if (call.userId !== '' || call.traits) queue.add(credential.sign({ ...call, anonymousId, userId, context }))
    if (!before.anonymousId) connection.restart()
    if (call.type === 'identify') connection.followSdk(true)
    if (granted && isOpen(life.phase)) cookie.renewal.start()
  }

  // Without the option `withdrawn`, any trait may be a consent. As at the gateway, a form's "false" and 0 match false.
  function withdraws([name, value]: [string, unknown]) {
    const forms = options.withdrawn ? [options.withdrawn[name] ?? []].flat() : [false]
    return forms.some((form) => [form, `${form}`, +form].includes(value as string))
  }

  // Reduces a call to one ID and the withdrawing traits, if there are any.
  function withdrawalOf(call: Call, { userId, anonymousId }: Ids): Call | undefined {
    const traits = Object.entries(call.traits ?? {}).filter(withdraws)
    const id = userId ? { userId } : anonymousId && { anonymousId }
    if (id && traits.length) return { type: 'identify', ...id, traits: Object.fromEntries(traits), withdrawal: true }
  }

  // Discarding a call must not discard its opt-out. But no request leaves before the visitor has decided.
  function sendWithdrawals(call: Call, ids: Ids) {
    const withdrawal = withdrawalOf(call, ids)
    if (!withdrawal || connection.hasSdk()) return
    if (granted === undefined) hold(heldWithdrawals, withdrawal)
    else queue.add(withdrawal)
  }

  function sendRefused(call: Call) {
    const { userId } = call
    if (userId || (userId === '' && refuser.userId)) refuser = { userId }
    sendWithdrawals(call, refuser)
  }

  // Until the visitor decides, the cookie is not read, so only the calls' own IDs are known.
  function discardHeld() {
    let userId: string | undefined
    for (const call of held.splice(0)) {
      userId = call.userId ?? userId
      sendWithdrawals(call, { userId })
    }
  }

  function record(call: Call) {
    if (life.phase === 'prerendered') return hold(unseen, call)
    catchUpIfNeeded()
    if (call.type === 'reset') {
      writeIds(granted && cookie.read().anonymousId ? uuid() : '')
      return signOut()
    }
    const { pathname: path, href: url, search } = location
    const page = { path, url, search, title: document.title, referrer: document.referrer }
    if (call.type === 'page') call.properties = { ...page, ...(call.properties as object) }
    call.messageId ??= uuid()
    const timezone = Intl.DateTimeFormat().resolvedOptions().timeZone
    Object.assign(call, { timestamp: new Date(), context: { page, locale: navigator.language, timezone } })
    // One person's consent does not cover the previous person's calls.
    if (call.userId !== undefined && held.some(({ userId }) => userId && userId !== call.userId)) discardHeld()
    if (granted) send(call)
    else if (granted === false) sendRefused(call)
    else hold(held, call)
  }

  function grant() {
    if (granted) return
    granted = true
    noteCookie()
    const calls = held.splice(0)
    connection.restart()
    connection.followSdk()
    heldWithdrawals.splice(0).forEach(queue.add)
    calls.forEach(send)
  }

  // Stops this page only. `ids` are those that the visitor had.
  function refuse(ids: Ids) {
    if (granted === false) return
    granted = false
    refuser = ids
    seen = {}
    credential.forget()
    cookie.renewal.cancel()
    const calls = held.splice(0)
    connection.restart()
    connection.followSdk()
    for (const unsent of queue.clear()) sendWithdrawals(unsent, unsent)
    heldWithdrawals.splice(0).forEach(queue.add)
    calls.forEach(sendRefused)
    connection.clear()
  }

  function listen() {
    otherPages ??= openChannel('usher_visitor', ({ data: ids }: MessageEvent<Ids>) => {
      // This page may have written the cookie while the message was on its way. Any other is from a later grant.
      if (granted && [createdId, ids.anonymousId].includes(cookie.read().anonymousId)) writeIds()
      refuse(ids)
    })
  }

  // Applies what the site's other pages did without a message to this one.
  function catchUp() {
    const before = seen
    noteCookie()
    if (seen.userId !== before.userId) outdated = true
    if (!before.anonymousId || before.anonymousId === seen.anonymousId) return
    if (seen.anonymousId) return connection.followLogout()
    if (options.cookieDomain) {
      connection.warn('cookie deleted, so events are not sent: if the visitor still consents, call consent(true)')
    }
    refuse(before)
  }

  // A cached page can get a call, because the site's pageshow listener may run before the client's.
  function catchUpIfNeeded(): void {
    if (life.phase === 'cached' || (options.cookieDomain && isOpen(life.phase))) catchUp()
  }

  // A prerendered page was made for whoever was signed in then, so it must not undo a later logout or sign-in.
  function activate(prerenderedFor: Ids) {
    const stale = outdated && granted !== false
    for (const call of unseen.splice(0)) {
      const userId = call.userId ?? prerenderedFor.userId
      const isViewOrEvent = call.type === 'page' || call.type === 'track'
      if (!stale || isViewOrEvent || (call.type === 'identify' && userId && userId === seen.userId)) record(call)
      else sendWithdrawals(call, { ...prerenderedFor, userId })
    }
  }

  function changePhase(before: Phase) {
    const earlier = seen
    if (!isOpen(before) || options.cookieDomain) catchUp()
    if (before === 'prerendered') activate(earlier)
    if (life.phase !== 'cached') return listen()
    noteCookie()
    // A message would evict the page from the cache, so it listens only if the cookie could not tell it of a withdrawal.
    if (granted === false || (seen.anonymousId && cookie.isShared())) {
      otherPages?.close()
      otherPages = undefined
    }
  }

  const tracker: Tracker = {
    page: (name, properties) => record({ type: 'page', name, properties }),
    track: (event, properties, given) => record({ type: 'track', event, properties, messageId: given?.messageId }),
    identify: (id, traits) => record({ type: 'identify', userId: id === null ? '' : id?.toString(), traits }),
    consent(decision, categories) {
      catchUpIfNeeded()
      consentManagement = categories && { allowedConsentIds: categories }
      if (decision) return grant()
      const ids = cookie.read()
      // A prerendered page only repeats an earlier decision, which the visitor may change before they open it.
      if (life.phase !== 'prerendered') {
        writeIds()
        listen()
        otherPages?.postMessage(ids)
      }
      refuse(ids)
    },
  }
  noteCookie()
  listen()
  if (options.cookieDomain) setInterval(catchUpIfNeeded, 1000)
  return Object.assign(connection.usher, tracker, { reset: () => record({ type: 'reset' }) })
}
