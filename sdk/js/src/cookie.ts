import { createRenewal } from './renewal.js'

export type Ids = { anonymousId?: string; userId?: string }

const format = ({ anonymousId, userId = '' }: Ids) => `usher_visitor=${anonymousId}.${encodeURIComponent(userId)}`

/** Returns the cookie with the visitor's IDs. The site's server sets it again at `renewalUrl`, if there is one. */
export function createCookie(renewalUrl?: string) {
  const renewal = createRenewal(renewalUrl)
  let fallback = '' // the cookie, if the browser refuses it
  const replaced: string[] = [] // the cookies that this page has overwritten or deleted; none becomes valid again
  let latest = '' // the last that it wrote, with its attributes

  // Cancelling a renewal takes a moment, in which its response can still bring a replaced cookie back.
  function undoLateRenewal() {
    if (!replaced.some((cookie) => document.cookie.split('; ').includes(cookie))) return
    renewal.cancel()
    document.cookie = latest
  }

  // The IDs are never cached, so that a logout in another tab applies to the next event.
  function read(): Ids {
    try {
      undoLateRenewal()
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
    if (renewalUrl && stored.anonymousId) {
      replaced.push(format(stored))
      setTimeout(read, 1000) // after a withdrawal, nothing else reads it
    }
    const secure = location.protocol === 'https:' ? '; Secure' : ''
    const cookie = format({ anonymousId, userId })
    const age = anonymousId ? 365 * 86400 : 0
    latest = `${cookie}; Max-Age=${age}; Path=/; SameSite=Lax${secure}`
    if (origin !== 'null') document.cookie = latest
    fallback = ''
    if (anonymousId && !read().anonymousId) fallback = cookie
  }

  return { read, write, renewal, isShared: () => !fallback }
}
