import { createRenewal } from './renewal.js'

export type Ids = { anonymousId?: string; userId?: string }

const format = ({ anonymousId, userId = '' }: Ids) => `usher_visitor=${anonymousId}.${encodeURIComponent(userId)}`

const countCookies = (): number => document.cookie.split(/(?:^|; )usher_visitor=/).length - 1

function deleteHostCookie(): void {
  document.cookie = 'usher_visitor=; Max-Age=0; Path=/'
}

/**
 * Returns the cookie with the visitor's IDs. The site's server sets it again at `renewalUrl`, if there is one.
 *
 * With a `domain`, a host may still have a cookie of its own. A script cannot tell the two apart, but it can delete the
 * host's: whatever remains is the domain's.
 */
export function createCookie(renewalUrl?: string, domain?: string) {
  const renewal = createRenewal(renewalUrl)
  let fallback = '' // the cookie, if the browser refuses it
  const replaced: string[] = [] // the cookies that this page has overwritten or deleted; none becomes valid again
  let latest: Ids = {} // the last that it wrote

  function store(ids: Ids): void {
    if (origin === 'null') return
    const secure = location.protocol === 'https:' ? '; Secure' : ''
    const cookie = `${format(ids)}; Max-Age=${ids.anonymousId ? 365 * 86400 : 0}; Path=/; SameSite=Lax${secure}`
    if (domain) {
      deleteHostCookie()
      document.cookie = `${cookie}; Domain=${domain}`
      if (!ids.anonymousId || countCookies()) return
      console.warn(`Usher: the browser refuses cookieDomain ${domain}`)
      domain = '' // on localhost, for example, the host keeps its cookie
    }
    document.cookie = cookie
  }

  // Cancelling a renewal takes a moment, in which its response can still bring a replaced cookie back.
  function undoLateRenewal() {
    if (!replaced.some((cookie) => document.cookie.split('; ').includes(cookie))) return
    renewal.cancel()
    store(latest)
  }

  // The IDs are never cached, so that a logout in another tab applies to the next event.
  function read(): Ids {
    try {
      if (domain && countCookies() > 1) deleteHostCookie()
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
    latest = { anonymousId, userId }
    store(latest)
    fallback = ''
    if (anonymousId && !read().anonymousId) fallback = format(latest)
  }

  // Makes the host's cookie the domain's, unless the domain has one.
  function moveToDomain(): void {
    const ids = read()
    if (!domain || fallback || !ids.anonymousId) return
    deleteHostCookie()
    if (!countCookies()) store(ids)
  }

  return { read, write, moveToDomain, renewal, isShared: () => !fallback }
}
