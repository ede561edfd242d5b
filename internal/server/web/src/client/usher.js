// Usher's browser client. build.js minifies it to internal/feed/usher.js; feed/usher.d.ts documents its API.
;(function () {
  'use strict'
  const [, base, key] = document.currentScript.src.match(/^(.*\/v1)\/usher\.js(\?.*)$/)
  const otherTabs = window.BroadcastChannel ? new BroadcastChannel('usher' + key) : {}
  const members = new Map()
  let values = new Map() // public attributes
  let listeners = []
  let options = {}
  let signedOut = false // the token function is not called until the next sign-in
  let source, sourceId // sourceId is set while the stream is anonymous
  let asUser = false // members holds a signed-in user's memberships
  let hooked, lastUser, timer
  let attempt = 0
  let generation = 0 // responses of an earlier generation are dropped

  const matches = (pattern, name) => pattern === '*' || pattern === name

  function call(listener, ...args) {
    try {
      listener(...args)
    } catch (error) {
      setTimeout(() => {
        throw error
      })
    }
  }

  function apply(change) {
    if (change.type === 'entered') members.set(change.audience, change)
    else members.delete(change.audience)
    for (const [type, audience, listener] of listeners) {
      if (change.type === 'entered' && !members.has(change.audience)) return // a listener signed out
      if (type === change.type && matches(audience, change.audience)) call(listener, change)
    }
  }

  function replaceMembers(list, cause) {
    const started = generation
    const at = new Date().toISOString()
    for (const audience of members.keys()) {
      if (!list.some((c) => c.audience === audience)) apply({ audience, type: 'exited', at, cause })
    }
    for (const c of list) if (started === generation && !members.has(c.audience)) apply(c)
  }

  // An unchanged value keeps its identity, and listeners run only after all values are replaced.
  function replaceValues(object) {
    const before = values
    const changed = []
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
  }

  function clear() {
    replaceValues({})
    replaceMembers([], 'reset')
  }

  function close() {
    source?.close()
    source = sourceId = undefined
  }

  function listen(token, id) {
    close()
    const stream = (source = new EventSource(`${base}/me/stream${key}&token=${encodeURIComponent(token)}`))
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
    let token = signedOut ? '' : options.token
    try {
      if (token?.call) token = token()
      token = await token
      if (token?.ok === false) throw token
      return String((token?.ok ? await token.text() : token) || '').trim()
    } catch (error) {
      if ([401, 403].includes((error.response || error).status)) return ''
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
        const response = await (await fetch(`${base}/me/token${key}`, { method: 'POST', body })).json()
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
    const sdk = options.analytics || window.analytics
    return sdk?.instance || sdk
  }

  // Calls a getter of Segment's user, or else of RudderStack's client.
  function sdkValue(segmentGetter, rudderGetter) {
    const user = segment()?.user?.()
    if (user?.[segmentGetter]?.call) return user[segmentGetter]()
    return (options.analytics || window.rudderanalytics)?.[rudderGetter]?.()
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
      return String(JSON.parse(atob(options.token.split('.')[1].replace(/-/g, '+').replace(/_/g, '/'))).sub)
    } catch {
      // There is no fixed token.
    }
  }

  function followSdk(identified) {
    const [before, now] = [lastUser, (lastUser = userId())]
    if ((before === undefined && !identified) || now === undefined) return
    if (before && before !== now && tokenSubject() !== now) reset()
    // The poll may have seen the new user before the SDK announced it.
    if (now && (before !== now || (identified && (signedOut || !asUser))) && options.token?.call) {
      signedOut = false
      restart()
    } else if (sourceId && !options.anonymousId && sourceId !== anonymousId()) restart()
  }

  function signOut() {
    options = { analytics: options.analytics, token: options.token?.call && options.token }
    signedOut = true
    restart()
    clear()
  }

  function reset() {
    lastUser = userId()
    otherTabs.postMessage?.(0)
    signOut()
  }

  const usher = (window.usher = {
    on(type, pattern, listener) {
      listeners = [...listeners, [type, pattern, listener]]
      for (const [name, c] of members) if (type === 'entered' && matches(pattern, name)) call(listener, c)
      for (const [name] of values) {
        if (type === 'changed' && matches(pattern, name)) call(listener, values.get(name), name)
      }
      return usher
    },
    off(type, audience, listener) {
      listeners = listeners.filter((l) => l[0] !== type || l[1] !== audience || l[2] !== listener)
      return usher
    },
    has: (audience) => members.has(audience),
    get: (name) => values.get(name),
    connect(given) {
      options = { analytics: options.analytics, ...given }
      signedOut = false
      hookSdk()
      lastUser = userId()
      restart()
    },
    reset,
  })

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
  usher.connect()
})()
