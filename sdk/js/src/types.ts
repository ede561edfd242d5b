/** The visitor entered or exited an audience. Times are RFC 3339. */
export interface Transition {
  /** The same for every delivery of the transition. Missing if the client raised it. */
  id?: string
  audience: string
  type: 'entered' | 'exited'
  at: string
  /** When Usher stored the transition. Missing if the client raised it. */
  stored?: string
  /**
   * What caused it, such as `event` or `window`. The client itself raises exits with the cause `reset` after a
   * sign-out, and `resync` for a membership that is missing after it reconnects.
   */
  cause: string
  /** False if a change of definitions, old data or a repair caused it. Missing if the client raised it. */
  live?: boolean
  /** The name of the event that caused it. */
  event?: string
  /** The ID of the event that caused it. */
  messageId?: string
  /** The earliest time at which the membership can expire without a new event. */
  expiresAt?: string
  /** The evaluated conditions. Only the demo's gateway sends them. */
  because?: {
    condition: string
    observed: unknown
    needs: string
    true: boolean
    decisive?: boolean
    negated?: boolean
  }[]
}

export type Listener = (transition: Transition) => void

/** The value of an attribute. Treat it as read-only. */
export type Value = string | number | boolean | null | Value[] | { [name: string]: Value }

/** Receives an attribute's new value, or `undefined` if it no longer has one. */
export type AttributeListener<T = Value> = (value: T | undefined, attribute: string) => void

/** A signed token, the token endpoint's response, or nothing if no user is signed in. */
export type TokenResult = string | Response | null | undefined

export interface ConnectOptions {
  /**
   * The signed-in user's token. A function is called again when the token expires and when the event SDK identifies
   * another user. An empty result, a 401 or a 403 selects the anonymous visitor; other failures are retried. The npm
   * package also sends the token with that user's events.
   */
  token?: string | (() => TokenResult | Promise<TokenResult>)
  /** The anonymous ID, at least 16 characters. Defaults to the event SDK's. */
  anonymousId?: string
  /** A Segment or RudderStack client. Defaults to `window.analytics` or `window.rudderanalytics`. */
  analytics?: object
}

/** Each of these logs one warning. */
type Problem = 'no_visitor' | 'no_token' | 'token_failed' | 'refused' | 'unreachable'
export type Status = 'connecting' | 'connected' | 'no_consent' | Problem

/** Sends events from a page without an event SDK. */
export interface Tracker {
  /** Records a page view. Without a name, it is named by its path. */
  page(name?: string, properties?: object): void
  /** Records an event. A visitor's events with the same `messageId` count once. */
  track(event: string, properties?: object, options?: { messageId?: string }): void
  /** Says who is signed in: `null` is nobody, which signs a previous user out. `undefined` only sets the traits. */
  identify(userId: string | number | null | undefined, traits?: object): void
  /** Grants consent on this page, or withdraws it on all. `categories` are for write keys that require some. */
  consent(granted: boolean, categories?: string[]): void
}

export interface Usher {
  /** Reports whether the client follows the visitor, or why it does not. */
  status(): Status
  /** Adds a listener for an audience, or for all with `*`. An `entered` listener is called for current memberships. */
  on(type: Transition['type'], audience: string, listener: Listener): Usher
  /** Adds a listener for a public attribute, or for all with `*`. It is called for current values. */
  on<T = Value>(type: 'changed', attribute: string, listener: AttributeListener<T>): Usher
  /** Removes a listener that was added with the same arguments. */
  off(type: Transition['type'], audience: string, listener: Listener): Usher
  off<T = Value>(type: 'changed', attribute: string, listener: AttributeListener<T>): Usher
  /** Returns a public attribute, or `undefined` if it has no value. The result is the same object until it changes. */
  get<T = Value>(attribute: string): T | undefined
  /** Reports whether the visitor is a member. It is false until the stream has connected. */
  has(audience: string): boolean
  /** Reconnects with these options. `usher.js` connects without options when it loads. */
  connect(options?: ConnectOptions): void
  /** Signs out: clears attributes and memberships, with events, then follows the event SDK's anonymous visitor. */
  reset(): void
}

export interface ClientOptions extends ConnectOptions {
  /** The gateway's address, such as `https://events.example.com`. */
  gateway: string
  /** A public write key. */
  writeKey: string
  /** Stores nothing and makes no request until `consent` is called. */
  waitForConsent?: boolean
  /**
   * All your consents, each with the values that withdraw it. Only those are sent after `consent(false)`. Without this
   * option, every trait that is `false` is sent.
   */
  withdrawn?: Record<string, boolean | string | number | (boolean | string | number)[]>
  /** A path on this site that the server's `renewCookie` answers, so that Safari keeps the visitor's cookie. */
  renewCookie?: string
  /** Shares the visitor between the subdomains of a domain, such as `example.com`. Set it on all of them. */
  cookieDomain?: string
  /** Tracks the GA4 e-commerce events in `window.dataLayer`. */
  dataLayer?: boolean
}

/** The two parts of a visitor's state, which arrive separately. */
export type Part = 'memberships' | 'attributes'

/** The API of `usher.js`, and what a UI framework needs to follow it. */
export interface Client extends Usher, Tracker {
  /** Reports whether a part has arrived from the gateway or was cleared by a sign-out. Until then it is unknown. */
  loaded(part: Part): boolean
  /** Calls a function whenever `has`, `get`, `loaded` or `status` may have changed. The result unsubscribes it. */
  subscribe(subscriber: () => void): () => void
}

/** A visitor's memberships and attributes when the server rendered the page. */
export interface InitialState {
  audiences: string[]
  attributes: Record<string, Value>
}
