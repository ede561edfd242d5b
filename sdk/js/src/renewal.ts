/**
 * Asks the site's server at `url` to set the visitor's cookie again, because Safari soon deletes one that a script set.
 * The response repeats the request's cookie, so it would undo a later sign-in, logout or withdrawal: `cancel` on those.
 */
export function createRenewal(url?: string) {
  let request: AbortController | undefined

  function cancel() {
    request?.abort()
    request = undefined
  }

  /** Sends the request, unless it has been sent since the last `cancel`. */
  function start() {
    if (!url || request) return
    request = new AbortController()
    fetch(url, { method: 'POST', signal: request.signal }).then(
      ({ ok, status }) => ok || console.warn(`Usher: cookie not renewed: ${url} returned ${status}`),
      () => {}, // cancelled or offline; the next page asks again
    )
  }

  addEventListener('pagehide', cancel)
  return { start, cancel }
}
