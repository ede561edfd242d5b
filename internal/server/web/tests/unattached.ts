// A Chromium without a debugger. Playwright turns the back/forward cache off and cannot follow a prerendered page, so
// these pages fetch their commands from the test's server instead.

import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { createServer, type RequestListener, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'

// Each request has the previous command's result. A page makes none while it is left, which could keep it from the cache.
const agent = `
  var restored = false, errors = []
  addEventListener('error', (event) => errors.push(event.message))
  addEventListener('unhandledrejection', (event) => errors.push(String(event.reason)))
  async function obey(result = {}) {
    const body = JSON.stringify({ ...result, errors })
    const { code, last } = await (await fetch('/command' + location.pathname, { method: 'POST', body })).json()
    if (last) return (0, eval)(code)
    try {
      obey({ value: await (0, eval)(code) })
    } catch (error) {
      obey({ error: String(error) })
    }
  }
  addEventListener('pageshow', (event) => {
    restored = event.persisted
    setTimeout(obey)
  })`

/** One address, whose page runs a script and then the test's commands. */
export class Page {
  readonly path = `/${randomUUID()}`
  readonly #events = new EventEmitter()
  #waiting?: ServerResponse

  constructor(readonly html: string) {}

  /** Takes the page's request for a command. */
  report(result: object, response: ServerResponse) {
    this.#waiting = response
    this.#events.emit('result', result)
  }

  async #send(code: string, last: boolean) {
    if (!this.#waiting) await once(this.#events, 'result')
    this.#waiting!.end(JSON.stringify({ code, last }))
    this.#waiting = undefined
  }

  /** Returns the JSON value of some JavaScript. It throws if the page has had an uncaught error. */
  async run<T>(code: string): Promise<T> {
    await this.#send(code, false)
    const [{ value, error, errors }] = await once(this.#events, 'result')
    if (error || errors.length > 0) throw new Error(`${code}: ${error ?? errors}`)
    return value
  }

  /** Runs JavaScript that leaves the page. */
  leave(code: string): Promise<void> {
    return this.#send(code, true)
  }

  /** Ends the page's commands, and closes its tab if it is showing. */
  close() {
    this.#waiting?.end(JSON.stringify({ code: 'document.prerendering || close()', last: true }))
  }
}

/** The browser and the site's server. Every host under .localhost is the same site, with cookies of its own. */
export class Unattached {
  readonly #profile = mkdtempSync(join(tmpdir(), 'usher-chromium-'))
  readonly #pages = new Map<string, Page>()
  readonly #opener = new Page('')
  readonly #server
  #browser?: ChildProcess

  /** `serve` answers the requests that are not for a page. */
  constructor(serve: RequestListener) {
    this.#server = createServer(async (request, response) => {
      const path = request.url!.replace(/^\/command/, '')
      const page = path === this.#opener.path ? this.#opener : this.#pages.get(path)
      if (!page) return serve(request, response)
      if (request.method === 'POST') return page.report(JSON.parse(await text(request).catch(() => '{}')), response)
      response.writeHead(200, { 'Content-Type': 'text/html' })
      response.end(`<!doctype html><meta charset="utf-8"><script>${agent}</script>${page.html}`)
    })
  }

  #url(host: string, page: Page): string {
    return `http://${host}.localhost:${(this.#server.address() as AddressInfo).port}${page.path}`
  }

  async start(): Promise<this> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    const args = [
      '--headless',
      '--no-sandbox',
      '--no-first-run',
      '--no-proxy-server',
      '--host-resolver-rules=MAP *.localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-extensions',
      '--disable-dev-shm-usage',
      '--disable-gpu',
      '--disable-popup-blocking',
      '--disable-background-timer-throttling',
      '--disable-renderer-backgrounding',
      '--password-store=basic',
      // Otherwise a machine with little memory neither caches nor prerenders.
      '--disable-features=BackForwardCacheMemoryControls,Prerender2MemoryControls',
      `--user-data-dir=${this.#profile}`,
      this.#url('opener', this.#opener),
    ]
    this.#browser = spawn(process.env.CHROMIUM ?? '/usr/bin/chromium', args, { stdio: 'ignore' })
    await once(this.#browser, 'spawn')
    return this
  }

  /** Adds a page to the site. */
  page(html: string): Page {
    const page = new Page(html)
    this.#pages.set(page.path, page)
    return page
  }

  /** Opens a page in a new tab. */
  async open(host: string, page: Page) {
    await this.#opener.run(`void open('${this.#url(host, page)}', '', 'noopener')`)
  }

  closePages() {
    for (const page of this.#pages.values()) page.close()
    this.#pages.clear()
  }

  async stop() {
    if (this.#browser?.kill()) await once(this.#browser, 'exit')
    this.#server.close().closeAllConnections()
    await rm(this.#profile, { recursive: true, maxRetries: 20 }) // the browser's other processes may still write
  }
}
