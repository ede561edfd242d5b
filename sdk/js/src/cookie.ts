import { createRenewal } from './renewal.js'

export type Ids = { anonymousId?: string; userId?: string }

/** Returns the cookie with the visitor's IDs. The site's server sets it again at `renewalUrl`, if there is one. */
export function createCookie(renewalUrl?: string) {
  const renewal = createRenewal(renewalUrl)
  let fallback = '' // the cookie, if the browser refuses it

  // The IDs are never cached, so that a logout in another tab applies to the next event.
  function read(): Ids {
    try {
      const [, anonymousId, user] = /(?:^|; )usher_visitor=([\w-]{36})\.([^;]*)/.exec(fallback || document.cookie) ?? []
      return { anonymousId, userId: user ? decodeURIComponent(user) : undefined }
    } catch {
      return {} // the cookie is malformed, or the frame is sandboxed
    }
  }

  // Without an anonymous ID, it deletes the cookie.
  function write(anonymousId = '', userId = '') {
    const stored = read()
    // Safari would shorten the life of the server's cookie if a script wrote it again.
    if (renewalUrl && stored.anonymousId === anonymousId && (stored.userId ?? '') === userId) return
    renewal.cancel()
    const secure = location.protocol === 'https:' ? '; Secure' : ''
    const cookie = `usher_visitor=${anonymousId}.${encodeURIComponent(userId)}`
    const age = anonymousId ? 365 * 86400 : 0
    if (origin !== 'null') document.cookie = `${cookie}; Max-Age=${age}; Path=/; SameSite=Lax${secure}`
    fallback = ''
    if (anonymousId && !read().anonymousId) fallback = cookie
  }

  return { read, write, renewal, isShared: () => !fallback }
}
