// Tests the renewal of the visitor's cookie by a site's server. Chromium does not shorten a script's cookie as Safari
// does, so these tests check who set the cookie last.

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, type Page, test } from '@playwright/test'
import { build, type Rolldown } from 'vite'
import { renewCookie } from '../../../../sdk/js/src/server'

let script: string
let renewed: (string | undefined)[] // the cookie of each request for a renewal
let held: Promise<unknown>[] | undefined // if set, those requests get no response; each resolves when the browser gives up

// The site is also the gateway, which accepts events and has no stream.
const site = createServer(({ url, method, headers }, response) => {
  if (url === '/') return response.writeHead(200, { 'Content-Type': 'text/html' }).end(`<script>${script}</script>`)
  if (url !== '/usher-cookie') return response.writeHead(url!.startsWith('/v1/batch') ? 200 : 503).end()
  renewed.push(headers.cookie)
  if (held) return held.push(once(response, 'close'))
  const reply = renewCookie({ method: method!, headers: new Headers(headers as Record<string, string>) })
  response.writeHead(reply.status, Object.fromEntries(reply.headers)).end()
})

test.beforeAll(async () => {
  const lib = { entry: '../../../sdk/js/src/index.ts', formats: ['iife' as const], name: 'sdk' }
  const built = await build({ configFile: false, logLevel: 'error', build: { write: false, lib } })
  script = (built as Rolldown.RolldownOutput[])[0]!.output[0].code
  await once(site.listen(0, '127.0.0.1'), 'listening')
})

test.afterAll(() => site.close().closeAllConnections())

test.beforeEach(() => {
  renewed = []
  held = undefined
})

/** Loads a page with a client. The page lists what its scripts assign to `document.cookie` in `written`. */
async function open(page: Page, options = `renewCookie: '/usher-cookie'`) {
  await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}/`)
  await page.evaluate(`window.written = []
    const { get, set } = Object.getOwnPropertyDescriptor(Document.prototype, 'cookie')
    Object.defineProperty(document, 'cookie', { get, set: (text) => written.push(text) && set.call(document, text) })
    void (window.usher = sdk.createClient({ gateway: location.origin, writeKey: 'KEY', ${options} }))`)
}

/** Runs JavaScript, and returns the Set-Cookie header of the renewal that follows. */
async function renewal(page: Page, calls: string) {
  const [response] = await Promise.all([page.waitForResponse('**/usher-cookie'), page.evaluate(calls)])
  return response.headerValue('Set-Cookie')
}

test('the server repeats the cookie of the page, which does not overwrite it', async ({ page, context }) => {
  await open(page)
  const first = await renewal(page, `usher.page(); usher.track('Browsed')`)
  await page.evaluate('usher.page(); usher.identify(null)')
  expect(await page.evaluate('written')).toEqual([first])

  const user = `ü; "a"=(b)!*'~\r\n`
  const identify = `usher.identify(${JSON.stringify(user)})`
  const signedIn = await renewal(page, identify)
  expect(await page.evaluate('written')).toEqual([first, signedIn])

  await open(page)
  expect(await renewal(page, `${identify}; usher.page()`)).toBe(signedIn)
  expect(await page.evaluate('written')).toEqual([])
  expect(renewed).toHaveLength(3)
  expect(await context.cookies()).toHaveLength(1)
})

test('without a renewal, each page extends the cookie itself', async ({ page }) => {
  for (let load = 0; load < 2; load++) {
    await open(page, '')
    expect(await page.evaluate('usher.page(); written')).toEqual([expect.stringContaining('Max-Age=31536000')])
  }
})

test('a renewal waits for consent', async ({ page }) => {
  await open(page)
  await renewal(page, 'usher.page()')
  await open(page, `renewCookie: '/usher-cookie', waitForConsent: true`)
  await page.evaluate(`usher.page(); fetch('/v1/batch').then(() => {})`)
  expect(renewed).toHaveLength(1)
  await renewal(page, 'usher.consent(true)')
})

for (const change of ['consent(false)', 'reset()']) {
  for (const where of ['this', 'another']) {
    test(`${change} in ${where} tab cancels a renewal, whose response would undo it`, async ({ page, context }) => {
      held = []
      const other = where === 'this' ? page : await context.newPage()
      if (other !== page) await open(other)
      await open(page)
      await page.evaluate(`usher.identify('ann')`)
      await expect.poll(() => renewed).toEqual([expect.stringMatching(/\.ann$/)])
      await other.evaluate(`usher.${change}`)
      await held[0]
      const values = (await context.cookies()).map(({ value }) => value)
      expect(values).toEqual(change === 'reset()' ? [expect.stringMatching(/\.$/)] : [])
    })
  }
}

test('a response that outruns the cancellation is undone', async ({ page, context }) => {
  await page.clock.install({ time: Date.now() - 3_600_000 })
  await page.clock.pauseAt(Date.now())
  await open(page)
  await renewal(page, `usher.identify('ann')`)
  const stale = await context.cookies()

  const signedOut = await page.evaluate('usher.reset(); document.cookie')
  await context.addCookies(stale)
  await expect.poll(() => page.evaluate('document.cookie')).toMatch(/\.ann$/)
  expect(await page.evaluate(`usher.track('Browsed'); document.cookie`)).toBe(signedOut)

  await page.evaluate('usher.consent(false)')
  await context.addCookies(stale)
  await expect.poll(() => page.evaluate('document.cookie')).toMatch(/\.ann$/)
  await page.clock.runFor(1000)
  expect(await page.evaluate('document.cookie')).toBe('')
})

test('a renewal that fails warns', async ({ page }) => {
  await open(page, `renewCookie: '/mistyped'`)
  const warning = page.waitForEvent('console', (message) => message.text().includes('cookie not renewed'))
  await page.evaluate('usher.page()')
  expect((await warning).text()).toContain('/mistyped returned 503')
})

test('renewCookie sets only a cookie that the client can have written, and no cache keeps it', () => {
  const own = `usher_visitor=${randomUUID()}.`
  const attributes = '; Max-Age=31536000; Path=/; SameSite=Lax'
  const cases: [method: string, headers: Record<string, string>, status: number, cookie: string | null][] = [
    [
      'POST',
      { Cookie: `a=b; ${own}ann; Domain=example.com`, Origin: 'http://shop.test' },
      204,
      `${own}ann${attributes}`,
    ],
    ['POST', { Cookie: own, Origin: 'https://shop.test' }, 204, `${own}${attributes}; Secure`],
    ['POST', { Cookie: own }, 204, `${own}${attributes}; Secure`],
    ['GET', { Cookie: own }, 405, null],
    ['POST', {}, 204, null],
  ]
  const others = ['usher_visitor=.', 'usher_visitor=ann', `x${own}`, `a=${own}`, `ajs_anonymous_id=${randomUUID()}`]
  const malformed = ['a, b=c', 'a b', '"', '\t', 'é', 'a'.repeat(5000)].map((user) => `${own}${user}x`)
  for (const Cookie of [...others, ...malformed]) cases.push(['POST', { Cookie }, 204, null])
  for (const [method, headers, status, cookie] of cases) {
    const reply = renewCookie({ method, headers: new Headers(headers) })
    const got = [reply.status, reply.headers.get('Set-Cookie'), reply.headers.get('Cache-Control')]
    expect(got, JSON.stringify(headers)).toEqual([status, cookie, 'no-store'])
  }
})
