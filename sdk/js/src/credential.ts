import { claims } from './claims.js'
import type { Call } from './queue.js'

const waitMax = 5000 // how long events wait for one token request, in milliseconds
const expiryMargin = 10 // seconds; a token that expires sooner may not outlast the request

/**
 * Keeps the signed-in user's token in memory, for that user's events. The gateway trusts only an event with a token to
 * grant a consent or set an address. `ask` requests a token, and `onToken` is called when one has arrived.
 */
export function createCredential(ask: () => Promise<string>, onToken: () => void) {
  let token = ''
  let latest: Promise<unknown> | undefined // ends with the latest request, or after waitMax

  // A withdrawal needs no trust, and must have nothing but one ID and its traits.
  const needsToken = (call: Call) => call.userId && !call.withdrawal
  const isOwners = (call: Call) => needsToken(call) && call.userId === claims(token).sub
  const isCovered = (call: Call) => isOwners(call) && claims(token).exp! > Date.now() / 1000 + expiryMargin

  /** Takes the token from a request, unless a later request or `forget` comes first. */
  function follow(request: Promise<string>) {
    const taken = request.then(
      (result) => {
        if (latest !== current) return
        token = result
        onToken()
      },
      () => {}, // the connection reports the failure
    )
    const current: Promise<unknown> = Promise.race([taken, new Promise((resolve) => setTimeout(resolve, waitMax))])
    latest = current
  }

  async function settled() {
    let awaited
    do await (awaited = latest)
    while (awaited !== latest)
  }

  // The stream's request usually brings the token. Traits and an expired token are worth one more.
  async function obtain(calls: Call[]) {
    await settled()
    if (!calls.some((call) => needsToken(call) && !isCovered(call) && (call.traits || isOwners(call)))) return
    follow(ask())
    await settled()
  }

  return {
    follow,
    forget() {
      token = ''
      latest = undefined
    },
    /** Returns a call with the token if it is its user's, and any other call unchanged. */
    sign: (call: Call): Call =>
      isOwners(call) ? { ...call, context: { ...call.context, visitorToken: token } } : call,
    /** Returns what to wait for before these calls are sent, if one of them lacks a valid token. */
    prepare: (calls: Call[]) =>
      calls.some((call) => needsToken(call) && !isCovered(call)) ? obtain(calls) : undefined,
  }
}
