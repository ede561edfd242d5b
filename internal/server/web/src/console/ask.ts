import type { QueryName, QueryRequest, QueryResponse } from './api'
import { reach, who } from './who.svelte'

/** Asks the node, and throws what it says if it does not answer. */
export async function ask<A>(path: string, query: Record<string, string> = {}, signal?: AbortSignal): Promise<A> {
  const search = new URLSearchParams(query).toString()
  return answered(path + (search && '?' + search), { signal })
}

/** Asks what any client may ask, over NATS or HTTP: docs/reference/nats-api.md has the questions. */
export async function question<N extends QueryName>(name: N, body: QueryRequest<N>, signal?: AbortSignal): Promise<QueryResponse<N>> {
  return answered('console/v1/' + name, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body), signal })
}

async function answered<A>(path: string, request: RequestInit): Promise<A> {
  const response = await reach(path, request)
  if (response.status === 401) await who.look()
  return said(response)
}

/** What the node says. An answer that breaks off is none. */
async function said<A>(response: Response): Promise<A> {
  if (response.ok) return response.json().catch((error: Error) => Promise.reject(error.name === 'AbortError' ? error : new Error('The node is not responding.')))
  const refusal = await response.json().catch(() => ({}))
  throw new Refusal(refusal.message ?? refusal.detail ?? `The request failed with HTTP status ${response.status}.`, response.status, refusal)
}

/** The event of the window that the node is there again after it was not. */
export const reconnected = 'usher:reconnected'

/**
 * Asks again and again, each time a moment after the last answer and at once when
 * the node is there again, until the function it returns is called.
 */
export function keepAsking(every: number, once: (signal: AbortSignal) => Promise<void>): () => void {
  const ended = new AbortController()
  let timer: ReturnType<typeof setTimeout>
  let asks = false
  const run = async () => {
    if (asks) return
    clearTimeout(timer)
    asks = true
    if (!document.hidden) await once(ended.signal).catch(() => {})
    asks = false
    if (!ended.signal.aborted) timer = setTimeout(run, every)
  }
  void run()
  addEventListener(reconnected, run, { signal: ended.signal })
  return () => {
    ended.abort()
    clearTimeout(timer)
  }
}

/** Sends a text or an object to the node, and throws what it says if it refuses. */
export async function send<A>(path: string, body: unknown, signal?: AbortSignal): Promise<A> {
  return said(await who.send('POST', path, body, signal))
}

/** What a node says that does not do as it is asked. */
export class Refusal extends Error {
  constructor(
    message: string,
    readonly status: number,
    readonly answer: unknown,
  ) {
    super(message)
  }
}
