// Tests that one person's visit stays one: across subdomains, between a page and its server, and beside other senders.

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, request as forward } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { jitsuAnalytics } from '@jitsu/js'
import { type BrowserContext, expect, type Page, test } from '@playwright/test'
import { build, type Rolldown } from 'vite'
import { anonymousId, renewCookie } from '../../../../sdk/js/src/server'
import { Node } from './node'

const cookieDomain = 'shop.test'

let node: Node
let gateway: string
let publicKey: string
let serverKey: string
let script: string
let port: number
const sent: { event?: string; userId?: string; anonymousId?: string }[] = [] // by pages
const echoed: { anonymousId?: string; response: string }[] = []
const reminded: string[] = []

async function post(route: string, key: string, body: unknown) {
  const init = { method: 'POST', headers: { 'X-Write-Key': key }, body: JSON.stringify(body) }
  const response = await fetch(`${gateway}/v1/${route}`, init)
  expect(response.status).toBe(200)
  return response.text()
}

// One server is every subdomain, the proxy in front of the gateway, Segment with its webhook, and a mail service.
const site = createServer(async (request, response) => {
  const { url = '', method = '', headers } = request
  const body = await text(request).catch(() => '')
  if (url.startsWith('/v1/')) {
    if (url.startsWith('/v1/batch') && body) sent.push(...JSON.parse(body).batch)
    const proxied = forward(gateway + url, { method, headers: { ...headers, 'CF-IPCountry': 'DE' } }, (reply) =>
      reply.pipe(response.writeHead(reply.statusCode!, reply.headers)),
    )
    response.on('close', () => proxied.destroy())
    proxied.on('error', () => response.destroy()).end(body)
  } else if (url === '/usher-cookie') {
    const reply = renewCookie({ method, headers: new Headers(headers as Record<string, string>) }, { cookieDomain })
    response.writeHead(reply.status, Object.fromEntries(reply.headers)).end()
  } else if (url === '/segment') {
    const call = JSON.parse(body)
    echoed.push({ anonymousId: call.anonymousId, response: await post('webhook', publicKey, call) })
    response.end()
  } else if (url === '/mail') {
    reminded.push(JSON.parse(body).key)
    response.end()
  } else if (url === '/guest') response.end(anonymousId(headers.cookie))
  else response.writeHead(200, { 'Content-Type': 'text/html; charset=utf-8' }).end(`<script>${script}</script>`)
})

const definitions = () => `
- {audience: cart, when: {event: Product Added, since: Order Completed, within: 1d}}
- {audience: on-site, when: {session: events, gte: 1}}
- {audience: gold, when: {trait: tier, eq: gold}}
- audience: whole-visit
  when: {all: [{session: number, eq: 1}, {page: Boots}, {page: Payment}, {event: '*', within: 1d, count: {eq: 3}}]}
- audience: german-phone
  when:
    all:
      - {last: context.device.type, of: {type: page}, within: 1d, eq: mobile}
      - {last: context.location.country, of: {type: page}, within: 1d, eq: DE}
- {audience: reminder, when: {all: [{audience: cart}, {event: Carts Reviewed, within: 1d}]}}
- {destination: segment, audience: cart, url: 'http://127.0.0.1:${port}/segment', body: segment}
- {destination: mail, audience: reminder, mode: trigger, url: 'http://127.0.0.1:${port}/mail'}
`

test.beforeAll(async () => {
  const lib = { entry: '../../../sdk/js/src/index.ts', formats: ['iife' as const], name: 'sdk' }
  const built = await build({ configFile: false, logLevel: 'error', build: { write: false, lib } })
  script = (built as Rolldown.RolldownOutput[])[0]!.output[0].code
  await once(site.listen(0, '127.0.0.1'), 'listening')
  port = (site.address() as AddressInfo).port
  node = await new Node().start(
    '--gateway=127.0.0.1:0',
    '--gateway-country-header=CF-IPCountry',
    `--destination-allow-private=127.0.0.1:${port}`,
  )
  gateway = await node.program.line(/^ +events +(\S+)/)
  node.apply(definitions())
  publicKey = JSON.parse(node.run('keys', 'create', 'shop', '--public', '--json')).key
  const background = ['--background=identify', '--background=Carts Reviewed']
  serverKey = JSON.parse(node.run('keys', 'create', 'backend', ...background, '--json')).key
})

test.afterAll(async () => {
  await node[Symbol.asyncDispose]()
  site.close().closeAllConnections()
})

test.use({
  userAgent:
    'Mozilla/5.0 (Linux; Android 10; K) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Mobile Safari/537.36',
})

/** Opens a subdomain in a new tab, and makes some calls. */
async function open(context: BrowserContext, subdomain: string, calls: string, options: object = { cookieDomain }) {
  const page = await context.newPage()
  await page.goto(`http://${subdomain}.${cookieDomain}:${port}/`)
  const settings = JSON.stringify({ gateway: page.url(), writeKey: publicKey, ...options })
  await page.evaluate(`window.usher = sdk.createClient(${settings}); ${calls}`)
  return page
}

/** Returns the guest whom the site's server sees. */
const guestOf = (page: Page) => page.evaluate(async () => (await fetch('/guest')).text())
const cookies = async (context: BrowserContext) => (await context.cookies()).map((c) => `${c.domain} ${c.value}`).sort()
const members = (audience: string) => expect.poll(() => node.run('members', audience))

test("a guest on two subdomains is one visit, beside a nightly job and Segment's echo", async ({ context }) => {
  const www = await open(context, 'www', `usher.page('Boots'); usher.track('Product Added')`)
  const guest = await guestOf(www)
  await members('cart').toContain(guest)
  await open(context, 'checkout', `usher.page('Payment'); usher.track('Order Completed')`)
  const dropped = { anonymousId: guest, response: expect.stringContaining('"echo"') }
  await expect.poll(() => echoed).toEqual([dropped, dropped]) // the cart's entry and exit

  // The job updates an absent customer, and has the open carts reminded.
  const hesitant = randomUUID()
  await post('track', publicKey, { anonymousId: hesitant, event: 'Product Added' })
  await post('identify', serverKey, { userId: 'absent', traits: { tier: 'gold' } })
  await post('track', serverKey, { anonymousId: guest, event: 'Carts Reviewed' })
  await members('whole-visit').toContain(guest)
  await post('track', serverKey, { anonymousId: hesitant, event: 'Carts Reviewed' })

  await expect.poll(() => reminded).toEqual([hesitant])
  await members('reminder').not.toContain(guest)
  await members('german-phone').toContain(guest)
  await members('gold').toContain('absent')
  await members('on-site').not.toContain('absent')
})

for (const renewal of [undefined, '/usher-cookie']) {
  test(`the first host's ID becomes the domain's, and then wins; renewal: ${renewal}`, async ({ context }) => {
    const first = await guestOf(await open(context, 'checkout', 'usher.page()', {}))
    const kept = await guestOf(await open(context, 'www', 'usher.page()', {}))
    const options = { cookieDomain, renewCookie: renewal }
    await open(context, 'www', `usher.track('Browsed')`, options)
    await expect.poll(() => cookies(context)).toEqual([`.shop.test ${kept}.`, `checkout.shop.test ${first}.`])
    const checkout = await open(context, 'checkout', 'usher.page()', options)
    await checkout.evaluate(`fetch('/usher-cookie', { method: 'POST' }).then(() => {})`)
    expect(await cookies(context)).toEqual([`.shop.test ${kept}.`])
  })
}

test('a logout reaches another open subdomain', async ({ context }) => {
  const www = await open(context, 'www', `usher.identify('ann')`)
  const checkout = await open(context, 'checkout', 'usher.page()')
  const before = await guestOf(checkout)
  await www.evaluate('usher.reset()')
  await expect.poll(() => checkout.evaluate('document.cookie')).not.toContain(before)
  await checkout.evaluate(`usher.track('Product Added')`)
  const after = await guestOf(www)
  await expect.poll(() => checkout.evaluate(`usher.has('cart')`)).toBe(true)
  expect(sent.find((call) => call.anonymousId === after)).not.toHaveProperty('userId')

  await www.evaluate('usher.reset()')
  await expect.poll(() => checkout.evaluate(`usher.has('cart')`)).toBe(false)
})

test('a withdrawal stops other open subdomains, which write no new cookie', async ({ context }) => {
  const www = await open(context, 'www', `usher.identify('ben')`)
  const idle = await open(context, 'help', 'usher.page()')
  const checkout = await open(context, 'checkout', 'usher.page()')
  await www.evaluate('usher.consent(false)')
  await expect.poll(() => checkout.evaluate('document.cookie')).toBe('')
  expect(await checkout.evaluate(`usher.track('Refused'); usher.status()`)).toBe('no_consent')
  await expect.poll(() => idle.evaluate('usher.status()')).toBe('no_consent')
  expect(await cookies(context)).toEqual([])

  await checkout.evaluate(`usher.consent(true); usher.track('Granted')`)
  await expect.poll(() => sent.map((call) => call.event)).toContain('Granted')
  expect(sent.map((call) => call.event)).not.toContain('Refused')
})

test('a page whose cookie was cleared says once how to resume', async ({ context }) => {
  const warnings: string[] = []
  context.on('console', (message) => message.text().includes('cookie deleted') && warnings.push(message.text()))
  const page = await open(context, 'www', `usher.identify('cy'); usher.reset(); usher.page()`)
  expect(warnings).toEqual([])
  for (const event of ['Resumed', 'Resumed Again']) {
    await context.clearCookies()
    await expect.poll(() => page.evaluate('document.cookie')).toBe('')
    await page.evaluate(`usher.identify('di'); usher.track('Lost'); usher.consent(true); usher.track('${event}')`)
    await expect.poll(() => sent.map((call) => call.event)).toContain(event)
  }
  expect(sent.map((call) => call.event)).not.toContain('Lost')
  expect(warnings).toEqual([expect.stringContaining('consent(true)')])
})

test("a withdrawal deletes a host's cookie from before the option", async ({ context }) => {
  await open(context, 'www', 'usher.page()', {}).then((page) => page.close())
  await open(context, 'www', 'usher.consent(false)', { cookieDomain, waitForConsent: true })
  await expect.poll(() => cookies(context)).toEqual([])
})

test('a refused domain warns, and keeps the visitor', async ({ context }) => {
  const guest = await guestOf(await open(context, 'www', 'usher.page()', {}))
  const warning = context.waitForEvent('console', (message) => message.text().includes('refuses cookieDomain'))
  await open(context, 'www', 'usher.page()', { cookieDomain: 'other.test' })
  await warning
  await expect.poll(() => cookies(context)).toEqual([`www.shop.test ${guest}.`])
})

test("a renewal never makes a host's cookie replace the domain's", () => {
  const headers = new Headers({ Cookie: `usher_visitor=${randomUUID()}.ann; usher_visitor=${randomUUID()}.` })
  const renew = (cookieDomain: string) => renewCookie({ method: 'POST', headers }, { cookieDomain })
  expect(renew('shop.test').headers.get('Set-Cookie')).toBe('usher_visitor=; Max-Age=0; Path=/')
  expect(() => renew('https://shop.test')).toThrow('must be a domain')
})

const vendors = {
  RudderStack: {
    file: '@rudderstack/analytics-js/dist/npm/modern/bundled/umd/index.js',
    load: `const analytics = new rudderanalytics.RudderAnalytics(); analytics.load(writeKey, gateway, { configUrl: gateway })`,
  },
  Hightouch: {
    file: '@ht-sdks/events-sdk-js-browser/dist/umd/index.js',
    load: `const analytics = HtEvents.HtEventsBrowser.load({ writeKey }, { apiHost: new URL(gateway).host, protocol: 'http' })`,
  },
}

for (const [vendor, { file, load }] of Object.entries(vendors)) {
  test(`a server finds the guest of ${vendor}'s SDK`, async ({ page }) => {
    await page.goto(`http://127.0.0.1:${port}/`)
    await page.route('**/vendor.js', (route) => route.fulfill({ body: readFileSync(`node_modules/${file}`) }))
    await page.addScriptTag({ url: '/vendor.js' })
    await page.evaluate(`const writeKey = '${publicKey}', gateway = '${gateway}'
      ${load}
      window.usher = sdk.createClient({ gateway, writeKey, analytics })
      void analytics.track('Product Added')`)
    await expect.poll(() => page.evaluate(`usher.has('cart')`)).toBe(true)
    const guest = await guestOf(page)
    expect(guest).toHaveLength(36)
    await members('cart').toContain(guest)
  })
}

// The browser client does not follow these, but a server reads their cookies.
const trackers = {
  Jitsu: {
    file: '@jitsu/js/dist/jitsu.es.js',
    // It derives no valid cookie domain from an IP address.
    track: `vendor.jitsuAnalytics({ host: gateway, writeKey: writeKey + ':x', cookieDomain: location.hostname })
      .track('Product Added')`,
  },
  Snowplow: {
    file: '@snowplow/browser-tracker/dist/index.umd.min.js',
    track: `snowplowBrowserTracking.newTracker('usher', gateway + '/' + writeKey)
      snowplowBrowserTracking.trackStructEvent({ category: 'cart', action: 'Product Added' })`,
  },
}

for (const [vendor, { file, track }] of Object.entries(trackers)) {
  test(`a server finds the guest of ${vendor}'s SDK, after those of other SDKs`, async ({ page }) => {
    await page.goto(`http://127.0.0.1:${port}/`)
    await page.route('**/vendor.js', (route) => route.fulfill({ path: `node_modules/${file}` }))
    await page.evaluate(`const writeKey = '${publicKey}', gateway = '${gateway}'
      import('/vendor.js').then((vendor) => { ${track} })`)
    await expect.poll(() => guestOf(page)).toHaveLength(36)
    await members('cart').toContain(await guestOf(page))

    const other = randomUUID()
    expect(anonymousId(`${await page.evaluate('document.cookie')}; ajs_anonymous_id=${other}`)).toBe(other)
  })
}

test("a job with Jitsu's SDK opens no session if it sets context.active", async () => {
  const options = { host: gateway, writeKey: `${serverKey}:x` }
  await jitsuAnalytics({ ...options, defaultPayloadContext: { active: false } }).identify('asleep', { tier: 'gold' })
  await jitsuAnalytics(options).identify('unmarked', { tier: 'gold' })
  await members('on-site').toContain('unmarked')
  await members('gold').toContain('asleep')
  await members('on-site').not.toContain('asleep')
})

test("a vendor's cookie cannot name a customer", () => {
  const edited = [`rl_anonymous_id=RS_ENC_v3_${btoa('"ann"')}`, 'rl_anonymous_id=%', 'htjs_anonymous_id=ann']
  edited.push('__eventn_id=ann', `_sp_id.1fff=ann.1.1.1..${randomUUID()}`)
  expect(edited.filter(anonymousId)).toEqual([])
})
