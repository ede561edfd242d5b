import { createHmac, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { AnalyticsBrowser } from '@segment/analytics-next'
import { expect, type Page, test as base } from '@playwright/test'
import { Node } from './node'

declare const analytics: AnalyticsBrowser
declare const rudderanalytics: { identify(id: string): void; reset(): void; getAnonymousId(): string }
declare const heard: string[]

const audiences = `audience: cart
when: {event: Added, since: Ordered}
---
audience: vip
when: {event: Upgraded}
---
audience: hesitating
when: {page: Pricing}
---
attribute: recent_products
value: {last: product_id, of: Product Viewed, keep: 5, within: 1d}
public: true
---
attribute: pings
value: {event: Pinged}
public: true
---
attribute: upgrades
value: {event: Upgraded}
`

let node: Node
let gateway: string
let key: { key: string; secret: string }

base.beforeAll(async () => {
  node = await new Node().start('--gateway', '127.0.0.1:0')
  gateway = await node.program.line(/^ +events +(\S+)/)
  node.apply(audiences)
  key = JSON.parse(node.run('keys', 'create', 'shop', '--public', '--json'))
})

base.afterAll(() => node[Symbol.asyncDispose]())

function sign(sub: string | number): string {
  const parts = [{ alg: 'HS256' }, { sub, exp: Date.now() / 1000 + 3600 }]
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return `${signed}.${createHmac('sha256', key.secret).update(signed).digest('base64url')}`
}

/** A customer's site: one page, the event SDKs and a token endpoint. */
class Site {
  user?: string | number // who is signed in at the backend
  failures = 0 // how many token requests fail with 503
  files: Record<string, string> = {
    '/segment.js': readFileSync('node_modules/@segment/analytics-next/dist/umd/index.js', 'utf8'),
    '/rudder.js': readFileSync('node_modules/@rudderstack/analytics-js/dist/npm/modern/bundled/umd/index.js', 'utf8'),
  }
  readonly server: Server = createServer((request, response) => {
    const file = this.files[request.url!]
    if (file)
      response.writeHead(200, { 'Content-Type': request.url === '/' ? 'text/html' : 'text/javascript' }).end(file)
    else if (request.url !== '/usher-token') response.writeHead(404).end()
    else if (this.failures-- > 0) response.writeHead(503).end('Unavailable')
    else if (this.user === undefined) response.writeHead(401).end('Unauthorized')
    else response.end(sign(this.user))
  }).listen(0, '127.0.0.1')

  async open(page: Page, body: string) {
    this.files['/'] = `<!doctype html><meta charset="utf-8">
      <script src="${gateway}/v1/usher.js?writeKey=${key.key}"></script>
      <script>
        const heard = []
        const hear = (t) => heard.push(t.type + ' ' + t.audience)
        usher.on('entered', '*', hear).on('exited', '*', hear)
      </script>${body}`
    await page.goto(`http://127.0.0.1:${(this.server.address() as AddressInfo).port}/`)
  }
}

const test = base.extend<{ site: Site }>({
  site: async ({ context }, use) => {
    const errors: string[] = []
    context.on('weberror', (error) => errors.push(error.error().message))
    const site = new Site()
    await once(site.server, 'listening')
    await use(site)
    site.server.close().closeAllConnections()
    expect(errors).toEqual([])
  },
})

const segment = (script: string) => `<script src="/segment.js"></script><script>
  window.analytics = AnalyticsNext.AnalyticsBrowser.load({ writeKey: '${key.key}', cdnURL: '${gateway}' })
  ${script}</script>`
const withEndpoint = `usher.connect({ token: () => fetch('/usher-token') })`

const track = (id: string | number, event: string) => node.run('publish', String(id), JSON.stringify({ event }))
const identify = (page: Page, id: string) => page.evaluate(async (id) => void (await analytics.identify(id)), id)
const expectHeard = (page: Page, ...want: string[]) => expect.poll(() => page.evaluate(() => heard)).toEqual(want)
const trackInPage = (page: Page, event: string) => page.evaluate(async (e) => void (await analytics.track(e)), event)

/** Returns a new user who is in the audience cart. */
function userWithCart(): string {
  const id = randomUUID()
  track(id, 'Added')
  return id
}

test('analytics.reset() ends the stream of the previous user', async ({ page, site }) => {
  const ann = (site.user = userWithCart()) // the backend's session outlives the reset
  await site.open(page, segment(withEndpoint))
  await identify(page, ann)
  await expectHeard(page, 'entered cart')

  expect(await page.evaluate(() => (void analytics.reset(), heard))).toEqual(['entered cart', 'exited cart'])
  track(ann, 'Upgraded')
  await expect.poll(() => JSON.parse(node.run('explain', 'vip', ann, '--json')).member).toBe(true)
  await page.evaluate(async () => void (await analytics.page('Pricing')))
  await expectHeard(page, 'entered cart', 'exited cart', 'entered hesitating')

  await identify(page, (site.user = userWithCart()))
  await expect.poll(() => page.evaluate(() => [usher.has('cart'), usher.has('vip')])).toEqual([true, false])
})

test('public attributes follow a login, and a reset clears them at once', async ({ page, site }) => {
  const view = (id: string) =>
    page.evaluate(async (id) => void (await analytics.track('Product Viewed', { product_id: id })), id)
  const listen = `usher.on('changed', 'recent_products', (value, name) => heard.push(name + ' ' + value))`
  await site.open(page, segment(`${withEndpoint}; ${listen}`))
  await expect.poll(() => page.evaluate(() => usher.get('pings'))).toBe(0)
  await view('kettle')
  await expectHeard(page, 'recent_products kettle')

  const before = await page.evaluateHandle(() => usher.get('recent_products'))
  await trackInPage(page, 'Pinged')
  await expect.poll(() => page.evaluate(() => usher.get('pings'))).toBe(1)
  await expectHeard(page, 'recent_products kettle')
  expect(await page.evaluate((before) => usher.get('recent_products') === before, before)).toBe(true)
  const replayed = await page.evaluate(() => {
    const names: string[] = []
    const note = (_: unknown, name: string) => names.push(name)
    usher.on('changed', '*', note).off('changed', '*', note)
    return [names, usher.get('upgrades'), usher.get('constructor')]
  })
  expect(replayed).toEqual([['pings', 'recent_products'], undefined, undefined])

  await identify(page, (site.user = randomUUID()))
  await view('teapot')
  await expect.poll(() => page.evaluate(() => usher.get('recent_products'))).toEqual(['teapot', 'kettle'])
  const cleared = await page.evaluate(() => (void analytics.reset(), [heard.at(-1), usher.get('pings')]))
  expect(cleared).toEqual(['recent_products undefined', undefined])
  await view('mug')
  await expect.poll(() => page.evaluate(() => usher.get('recent_products'))).toEqual(['mug'])
})

test('an audience is hidden and shown again while the page is open', async ({ page, site }) => {
  const risk = 'audience: risk\nwhen: {event: Declined}\n'
  node.apply(risk)
  await site.open(page, segment(''))
  await trackInPage(page, 'Declined')
  await expectHeard(page, 'entered risk')
  node.apply(risk + 'public: false\n')
  await expectHeard(page, 'entered risk', 'exited risk')
  node.apply(risk)
  await expectHeard(page, 'entered risk', 'exited risk', 'entered risk')
})

test('a reset in another tab ends the stream in this one', async ({ page, site, context }) => {
  const ann = (site.user = userWithCart())
  await site.open(page, segment(withEndpoint))
  await identify(page, ann)
  await expectHeard(page, 'entered cart')
  const other = await context.newPage()
  await site.open(other, segment(''))
  await other.evaluate(async () => (await analytics)[0].reset())
  await expectHeard(page, 'entered cart', 'exited cart')
  track(ann, 'Upgraded')
  await expect.poll(() => JSON.parse(node.run('explain', 'vip', ann, '--json')).member).toBe(true)
  await expectHeard(page, 'entered cart', 'exited cart')
  expect(await other.evaluate(async () => (await analytics.user()).id())).toBeNull() // the logout was not undone
})

test('identifying another user drops the token of the previous one', async ({ page, site }) => {
  const [ann, ben] = [userWithCart(), userWithCart()]
  await site.open(page, segment(`usher.connect({ token: '${sign(ann)}' })`))
  await identify(page, ann)
  await expectHeard(page, 'entered cart')
  await identify(page, ben)
  await expectHeard(page, 'entered cart', 'exited cart')

  await page.evaluate((token) => usher.connect({ token }), sign(ann))
  await identify(page, ann) // the token is already this user's
  track(ann, 'Upgraded')
  await expectHeard(page, 'entered cart', 'exited cart', 'entered cart', 'entered vip')
})

test('usher.reset() discards a token that is still in flight', async ({ page, site }) => {
  await site.open(page, segment(''))
  await page.evaluate(async (token) => {
    let respond: (token: string) => void = () => {}
    usher.connect({ token: () => new Promise((resolve) => (respond = resolve)) })
    usher.reset()
    await analytics.track('Upgraded')
    while (!usher.has('vip')) await new Promise(requestAnimationFrame)
    respond(token)
    await analytics.page('Pricing')
  }, sign(userWithCart()))
  await expectHeard(page, 'entered vip', 'entered hesitating')
})

for (const [form, token] of Object.entries({
  response: `fetch('/usher-token')`,
  text: `fetch('/usher-token').then((response) => response.text())`,
})) {
  test(`a 401 selects the anonymous visitor until sign-in (${form})`, async ({ page, site }) => {
    await site.open(page, segment(`usher.connect({ token: () => ${token} })`))
    await trackInPage(page, 'Upgraded')
    await expectHeard(page, 'entered vip')
    site.user = Date.now() // a numeric sub
    track(site.user, 'Added')
    await identify(page, String(site.user))
    await page.waitForFunction(() => usher.has('cart'))
  })
}

test('a login is followed although its user id was seen before the event', async ({ page, site }) => {
  await site.open(page, segment(withEndpoint))
  await trackInPage(page, 'Upgraded')
  await expectHeard(page, 'entered vip')
  const ann = userWithCart()
  await page.evaluate(async (id) => void (await analytics.user()).id(id), ann)
  const refused = page.waitForResponse((response) => response.status() === 401)
  await page.evaluate(() => usher.connect({ token: () => fetch('/usher-token') }))
  await refused
  await identify(page, (site.user = ann))
  await page.waitForFunction(() => usher.has('cart'))
})

test('a membership that the visitor loses before the token arrives raises no event', async ({ page, site }) => {
  await site.open(page, segment(''))
  await trackInPage(page, 'Added')
  await expectHeard(page, 'entered cart')
  // The script's wait for the merge never ends, while Segment's shorter timers run.
  await page.evaluate(`{ const start = setTimeout
    window.setTimeout = (f, ms, ...rest) => ms === 5000 ? (window.waiting = true) : start(f, ms, ...rest) }`)
  const ann = randomUUID()
  await identify(page, ann)
  await page.waitForFunction(`window.waiting && usher.status() === 'no_token'`)
  await page.evaluate((token) => usher.connect({ token }), sign(ann))
  await trackInPage(page, 'Upgraded')
  await expectHeard(page, 'entered cart', 'entered vip')
})

test('a failing token endpoint is retried', async ({ page, site }) => {
  site.user = userWithCart()
  site.failures = 3
  await site.open(page, segment(withEndpoint))
  await expectHeard(page, 'entered cart')
})

test('rudderanalytics.reset() ends the stream of the previous user', async ({ page, site }) => {
  const ann = (site.user = userWithCart())
  await site.open(
    page,
    `<script src="/rudder.js"></script><script>
      const { RudderAnalytics } = rudderanalytics
      window.rudderanalytics = new RudderAnalytics()
      rudderanalytics.load('${key.key}', '${gateway}', { configUrl: '${gateway}' })
      rudderanalytics.ready(() => { rudderanalytics.identify('${ann}'); ${withEndpoint} })
    </script>`,
  )
  await expectHeard(page, 'entered cart')
  await page.evaluate(() => rudderanalytics.reset())
  await expectHeard(page, 'entered cart', 'exited cart')
})
