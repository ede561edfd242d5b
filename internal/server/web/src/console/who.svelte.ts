/** Asks the node; that it is not there is said in words. */
export async function reach(path: string, request: RequestInit): Promise<Response> {
  try {
    return await fetch(path, request)
  } catch (error) {
    if (request.signal?.aborted) throw error
    throw new Error('The node is not responding.')
  }
}

/** Who has the page open, and what they may do. */
class Who {
  accounts = $state(false) // somebody has one, so that all sign in
  oidc = $state(false) // single sign-on is available
  inside = $state<boolean>() // undefined until it is known
  name = $state('')
  editor = $state(false)
  admin = $state(false)
  editors = $state.raw<string[]>([]) // who may change audiences, for those who may not
  #token = ''

  async look(): Promise<void> {
    const found = await fetch('console/session').then((response) => (response.ok ? response.json() : undefined)).catch(() => undefined)
    if (!found) return // it says so elsewhere that the node does not answer
    this.#token = found.token ?? ''
    this.oidc = found.oidc
    this.admin = found.scope === 'admin'
    ;[this.accounts, this.inside, this.name, this.editor, this.editors] = [found.accounts, found.in, found.name ?? '', found.editor, found.editors ?? []]
  }

  /** Sends what a page of another site cannot: it is not told the token. */
  async send(method: string, path: string, body: unknown, signal?: AbortSignal): Promise<Response> {
    const once = () => reach(path, { method, headers: { 'Content-Type': 'application/json', 'Usher-Token': this.#token }, body: typeof body === 'string' ? body : JSON.stringify(body), signal })
    const before = this.#token
    const response = await once()
    if (response.status !== 401 && response.status !== 403) return response
    await this.look() // the node began anew, or the session has ended
    return this.inside && this.#token !== before ? once() : response
  }

  async enter(name: string, password: string): Promise<void> {
    const response = await this.send('POST', 'console/session', { name, password })
    if (!response.ok) throw new Error((await response.json().catch(() => ({}))).message ?? 'The node is not responding.')
    location.reload()
  }

  async leave(): Promise<void> {
    await this.send('DELETE', 'console/session', '')
    location.reload()
  }
}

export const who = new Who()
