import type { InitialState } from './types.js'

export type { InitialState }

export interface ServerOptions {
  /** A node's HTTP address, such as `http://127.0.0.1:8081`. It is not the gateway's. */
  url: string
  /** An API token with the scope `lookup`. Never send it to a browser. */
  token?: string
  /** How long a look-up may take, in milliseconds. Defaults to 200, and to 1,000 for a consistent one. */
  timeout?: number
  /** Receives each failure. By default, the first of consecutive failures is logged with `console.warn`. */
  onError?: (error: Error) => void
}

export interface LookUpOptions {
  /** Includes every event that was acknowledged under this key. After a sign-in, pass the user's ID. */
  consistent?: boolean
}

/** A user ID or an anonymous ID. Without one, nothing is requested. */
export type Key = string | number | null | undefined

/** A signed-in user's ID, or the anonymous ID that a request claims. A claim of a user's ID finds nothing. */
export type Visitor = Key | { anonymousId: string | undefined }

type PublicProfile = Pick<InitialState, 'attributes'> & { memberships: string[]; identified?: boolean }

/** Its methods do not reject: after a failure or the timeout, the user is in no audience and has no attributes. */
export interface ServerClient {
  isMember(audience: string, key: Key, options?: LookUpOptions): Promise<boolean>
  /** Returns the named memberships and attributes, for `UsherProvider`. It leaves out those that are not public. */
  lookUp(
    visitor: Visitor,
    names: { audiences?: readonly string[]; attributes?: readonly string[] },
    options?: LookUpOptions,
  ): Promise<InitialState>
}

/** Returns a client for look-ups during server rendering. */
export function createServerClient({ url, token, timeout, onError }: ServerOptions): ServerClient {
  let failing = false

  async function get<Body, T>(
    route: string,
    key: Key,
    options: LookUpOptions | undefined,
    read: (body: Body) => T,
  ): Promise<T | undefined> {
    if (!key && key !== 0) return undefined
    const path = options?.consistent ? `${route}?consistent=true` : route
    try {
      const response = await fetch(`${url.replace(/\/+$/, '')}/v1/${path.replace('{key}', encodeURIComponent(key))}`, {
        headers: token ? { Authorization: `Bearer ${token}` } : {},
        cache: 'no-store', // frameworks such as Next.js may otherwise cache the response
        signal: AbortSignal.timeout(timeout ?? (options?.consistent ? 1000 : 200)),
      })
      if (!response.ok) throw new Error(`status ${response.status}: ${(await response.text()).trim().slice(0, 300)}`)
      const result = read(await response.json())
      failing = false
      return result
    } catch (cause) {
      const error = Object.assign(new Error(`Usher look-up at ${url} failed: ${(cause as Error).message}`), { cause })
      if (onError) onError(error)
      else if (!failing) console.warn(error.message)
      failing = true
      return undefined
    }
  }

  return {
    async isMember(audience, key, options) {
      const path = `audiences/${encodeURIComponent(audience)}/members/{key}`
      return (await get(path, key, options, (body: { member: boolean }) => body.member)) === true
    },
    async lookUp(visitor, { audiences = [], attributes = [] }, options) {
      const anonymous = typeof visitor === 'object' && visitor !== null
      const key = anonymous ? visitor.anonymousId : visitor
      const state = await get('profiles/{key}/public', key, options, (profile: PublicProfile) => {
        if (anonymous && profile.identified) return undefined
        return {
          audiences: audiences.filter((audience) => profile.memberships.includes(audience)),
          attributes: Object.fromEntries(
            Object.entries(profile.attributes).filter(([name]) => attributes.includes(name)),
          ),
        }
      })
      return state ?? { audiences: [], attributes: {} }
    },
  }
}

/** Returns the values of the cookies with a name. A host and its domain can each have one. */
function cookieValues(cookies: string | null | undefined, name: string): string[] {
  const pairs = (cookies ?? '').split(';').map((pair) => pair.trim())
  return pairs.filter((pair) => pair.startsWith(`${name}=`)).map((pair) => pair.slice(name.length + 1))
}

const unquote = (text: string): string => text.replace(/^(?:%22|")|(?:%22|")$/g, '')

/** RudderStack stores a prefix, and then the ID's JSON in Base64. */
function decodeRudderStack(value: string): string {
  try {
    return unquote(atob(decodeURIComponent(value).replace(/^RS_ENC_v3_/, '')))
  } catch {
    return ''
  }
}

/** The name of Snowplow's cookie ends in a hash of its domain. The ID is the first of its dotted fields. */
function snowplowIds(cookies: string): string[] {
  return cookies.split(';').flatMap((pair) => /^_sp_id\.\w+=([^.]*)/.exec(pair.trim())?.[1] ?? [])
}

/**
 * Returns the anonymous ID from a Cookie header: that of this package, or else of the SDK of Segment, Hightouch,
 * RudderStack, Jitsu or Snowplow. A visitor can edit it to name a customer, so only a UUID is accepted. User IDs may
 * be UUIDs too: pass it to `lookUp` as `{ anonymousId }`.
 */
export function anonymousId(cookies: string | null | undefined): string | undefined {
  const ids = [
    ...cookieValues(cookies, 'usher_visitor').map((value) => value.substring(0, value.indexOf('.'))),
    ...cookieValues(cookies, 'ajs_anonymous_id').map(unquote),
    ...cookieValues(cookies, 'htjs_anonymous_id').map(unquote),
    ...cookieValues(cookies, 'rl_anonymous_id').map(decodeRudderStack),
    ...cookieValues(cookies, '__eventn_id').map(unquote),
    ...snowplowIds(cookies ?? ''),
  ]
  return ids.find((id) => /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i.test(id))
}

type RenewalRequest = Pick<Request, 'method' | 'headers'>

/**
 * Answers the request of a client with the option `renewCookie`: it sets the visitor's cookie again for a year, unchanged.
 * It sets none if the request has none, or one that the client cannot have written. Pass the client's `cookieDomain`.
 */
export function renewCookie(request: RenewalRequest, options: { cookieDomain?: string }): Response
// Without options, it can itself be a route's handler, to which a framework passes a second argument of its own.
export function renewCookie(request: RenewalRequest): Response
export function renewCookie({ method, headers }: RenewalRequest, options?: { cookieDomain?: string }): Response {
  const domain = options?.cookieDomain
  if (domain && !/^[\w.-]+$/.test(domain)) throw new TypeError('cookieDomain must be a domain, such as example.com')
  // A cache that stored the response would give one visitor's IDs to others.
  const reply = new Headers({ 'Cache-Control': 'no-store' })
  if (method !== 'POST') {
    reply.set('Allow', 'POST')
    return new Response(null, { status: 405, headers: reply })
  }
  // The client reads the first cookie of this name. The user ID has only what encodeURIComponent returns.
  const [value = '', second] = cookieValues(headers.get('Cookie'), 'usher_visitor')
  if (domain && second) {
    // The header does not say which is the domain's, so this only deletes the host's.
    reply.set('Set-Cookie', 'usher_visitor=; Max-Age=0; Path=/')
  } else if (/^[\w-]{36}\.[\w.!~*'()%-]{0,4000}$/.test(value)) {
    // Behind a proxy that ends TLS, the request's URL does not have the page's scheme.
    const secure = headers.get('Origin')?.startsWith('http:') ? '' : '; Secure'
    const scope = domain ? `; Domain=${domain}` : ''
    reply.set('Set-Cookie', `usher_visitor=${value}; Max-Age=${365 * 86400}; Path=/; SameSite=Lax${secure}${scope}`)
  }
  return new Response(null, { status: 204, headers: reply })
}
