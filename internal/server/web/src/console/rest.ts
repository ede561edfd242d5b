import { Refusal } from './ask'
import { reach, who } from './who.svelte'

type Method = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'

/** Calls a route below `/v1`, such as `keys`. It throws a `Refusal` with the problem's detail unless the status is 2xx. */
export async function rest<T = void>(method: Method, path: string, body?: unknown, signal?: AbortSignal): Promise<T> {
  const url = `console/v1/${path}`
  const response = method === 'GET' ? await reach(url, { signal }) : await who.send(method, url, body, signal)
  if (response.ok) return response.status === 204 ? (undefined as T) : response.json()
  if (response.status === 401 && method === 'GET') await who.look()
  throw await refusalOf(response)
}

/** Reads the problem document of a failed response. */
export async function refusalOf(response: Response): Promise<Refusal> {
  const problem = await response.json().catch(() => ({}))
  const detail: string = problem.detail ?? `The request failed with HTTP status ${response.status}.`
  return new Refusal(detail, response.status, problem)
}

/** Reads every page of a list whose items are in `field`. */
export async function listAll<T>(path: string, field: string, signal?: AbortSignal): Promise<T[]> {
  const all: T[] = []
  for (let after: string | undefined = ''; after !== undefined;) {
    const query: URLSearchParams = new URLSearchParams({ limit: '1000', ...(after && { after }) })
    const page = await rest<Record<string, T[]> & { next?: string }>('GET', `${path}?${query}`, undefined, signal)
    all.push(...(page[field] ?? []))
    after = page.next
  }
  return all
}
