/** Where in the console somebody is, as the address says: #/people/KEY?audience=A. */
class Route {
  #hash = $state(location.hash)
  readonly #parts = $derived(this.#hash.replace(/^#\/?/, '').split('?'))
  readonly #path = $derived((this.#parts[0] ?? '').split('/'))

  readonly view = $derived(this.#path[0] || 'now')
  /** What the view is about: a key, which may hold anything. */
  readonly of = $derived(decode(this.#path.slice(1).join('/')))
  readonly query = $derived(new URLSearchParams(this.#parts[1] ?? ''))

  constructor() {
    addEventListener('hashchange', () => {
      this.#hash = location.hash
      scrollTo(0, 0)
    })
  }

  /** Changes a part of the query, and leaves no step in the history. */
  set(name: string, value?: string) {
    const query = new URLSearchParams(this.query)
    if (value === undefined) query.delete(name)
    else query.set(name, value)
    history.replaceState(null, '', `#/${this.#path.join('/')}?${query}`)
    this.#hash = location.hash
  }
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

export const route = new Route()

/** Returns a function that navigates only while the current page is still shown, so that a slow save does not pull the user back. */
export function navigateWhileShown(): (hash: string) => void {
  const { view, of } = route
  return (hash) => {
    if (route.view === view && route.of === of) location.hash = hash
  }
}

/** A person, with an audience, at an instant; draft is the key of the drafts by which it is to be told why. */
export function person(key: string, audience?: string, at?: number, draft?: string): string {
  const query = new URLSearchParams()
  if (audience) query.set('audience', audience)
  if (at) query.set('at', String(at))
  if (draft !== undefined) query.set('draft', draft)
  return `#/people/${encodeURIComponent(key)}${query.size ? '?' + query : ''}`
}

export const audience = (key: string) => `#/audiences/${encodeURIComponent(key)}`

/** An audience in editing mode, or a new one without a key. */
export const editor = (key = '') => `#/edit${key && '/' + encodeURIComponent(key)}`

/** A new audience of people who did something: call is event, page or screen, where what its properties are. */
export const beginning = (call: string, name: string, where: object) => `#/edit?${new URLSearchParams({ [call]: name, ...(Object.keys(where).length && { where: JSON.stringify(where) }) })}`
