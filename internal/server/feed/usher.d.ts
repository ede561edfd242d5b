// Types for the script that a gateway serves at /v1/usher.js. Copy this file into your project.

/** The visitor entered or exited an audience. Times are RFC 3339. */
export interface Transition {
  audience: string
  type: 'entered' | 'exited'
  at: string
  /** When Usher stored the transition. Missing if the script raised it. */
  stored?: string
  /**
   * What caused it, such as `event` or `window`. The script itself raises exits with the cause `reset` after a
   * sign-out, and `resync` for a membership that is missing after it reconnects.
   */
  cause: string
  /** The name of the event that caused it. */
  event?: string
  /** The ID of the event that caused it. */
  messageId?: string
  /** The earliest time at which the membership can expire without a new event. */
  expiresAt?: string
  /** The evaluated conditions. Only the demo's gateway sends them. */
  because?: { condition: string; observed: unknown; needs: string; true: boolean }[]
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
   * another user. An empty result, a 401 or a 403 selects the anonymous visitor; other failures are retried.
   */
  token?: string | (() => TokenResult | Promise<TokenResult>)
  /** The anonymous ID, at least 16 characters. Defaults to the event SDK's. */
  anonymousId?: string
  /** A Segment or RudderStack client. Defaults to `window.analytics` or `window.rudderanalytics`. */
  analytics?: object
}

export interface Usher {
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
  /** Reconnects with these options. The script connects without options when it loads. */
  connect(options?: ConnectOptions): void
  /** Signs out: clears attributes and memberships, with events, then follows the event SDK's anonymous visitor. */
  reset(): void
}

declare global {
  interface Window {
    usher: Usher
  }
  const usher: Usher
}
