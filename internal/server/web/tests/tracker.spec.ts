// Tests the npm package on a site without an event SDK.

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, type Page, test } from '@playwright/test'
import { build, type Rolldown } from 'vite'
import { signVisitor } from '../../../../sdk/js/src/token'
import { Node } from './node'
import * as steps from './steps/builder'

const definitions = `audience: cart
when: {event: Product Added, since: Order Completed}
---
audience: guest
when: {all: [{event: Browsed}, {event: Upgraded, count: 0}]}
---
audience: done
when: {event: Done}
---
consent: digest
---
audience: no-digest
when: {trait: digest, eq: false}
---
attribute: product
value: {last: product_id, of: Product Added, within: 1d}
public: true
---
attribute: spent
value: {sum: total, of: Order Completed, within: 1d}
public: true
`

let node: Node
let gateway: string
let key: { key: string; secret: string }
let script: string
let session: string | undefined // who is signed in at the site's backend
let warnings: string[]
let errors: string[]
let sent: Record<string, unknown>[] // each attempt to send an event

const site = createServer(async ({ url }, response) => {
  if (url === '/token') response.end(session && (await signVisitor(key.secret, session)))
  else if (url === '/broken') response.writeHead(500).end()
  else response.writeHead(200, { 'Content-Type': 'text/html' }).end(`<title>Shop</title><script>${script}</script>`)
})

test.beforeAll(async () => {
  node = await new Node().start('--gateway', '127.0.0.1:0')
  gateway = await node.program.line(/^ +events +(\S+)/)
  node.apply(definitions)
  key = JSON.parse(node.run('keys', 'create', 'shop', '--public', '--json'))
  const lib = { entry: '../../../sdk/js/src/index.ts', formats: ['iife' as const], name: 'sdk' }
  const built = await build({ configFile: false, logLevel: 'error', build: { write: false, lib } })
  script = (built as Rolldown.RolldownOutput[])[0]!.output[0].code
  await once(site.listen(0, '127.0.0.1'), 'listening')
})

test.afterAll(async () => {
  site.close().closeAllConnections()
  await node[Symbol.asyncDispose]()
})

test.beforeEach(({ context }) => {
  session = undefined
  warnings = []
  errors = []
  sent = []
  context.on('weberror', (error) => errors.push(error.error().message))
  context.on('console', (message) => message.text().startsWith('Usher') && warnings.push(message.text()))
  context.on('request', (r) => r.url().includes('/v1/batch') && sent.push(...(r.postDataJSON()?.batch ?? [])))
})
test.afterEach(() => expect(errors).toEqual([]))

/** Loads a page, runs `before` and creates a client. Both strings are JavaScript. */
async function open(page: Page, options = '', before = '') {
  await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}/shop`)
  await page.evaluate(`${before}
    window.usher = sdk.createClient({ gateway: '${gateway}', writeKey: '${key.key}', token: () => fetch('/token'), ${options} })
    window.heard = []
    for (const type of ['entered', 'exited']) void usher.on(type, '*', (t) => heard.push(type + ' ' + t.audience))`)
}

const poll = (page: Page, expression: string) => expect.poll(() => page.evaluate(expression))
const add = `usher.track('Product Added', { product_id: 'hat' })`
const signIn = (page: Page) => page.evaluate(`usher.identify('${(session = 'ü;' + randomUUID())}')`)
const isMember = (audience: string, id: string) => JSON.parse(node.run('explain', audience, id, '--json')).member

/** Waits until the page has heard of everything that it sent. */
async function finish(page: Page) {
  await page.evaluate(`usher.track('Done')`)
  await poll(page, `usher.has('done')`).toBe(true)
}

/** Holds the page's events back until the result is called. */
async function holdEvents(page: Page) {
  let release = () => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  await page.route('**/v1/batch*', (route) => released.then(() => route.continue()))
  return release
}

/** Stops the page's timers, so that no test depends on meeting one. */
async function stopTimers(page: Page) {
  await page.clock.install({ time: Date.now() - 3_600_000 })
  await page.clock.pauseAt(Date.now())
}

test('a visitor keeps their audiences across pages', async ({ page }) => {
  await open(page)
  await page.evaluate(`usher.identify(null); usher.page('Home', { tab: 2 }); ${add}`)
  await poll(page, 'heard').toEqual(['entered cart'])
  expect(sent[0]).toMatchObject({ type: 'page', name: 'Home', properties: { path: '/shop', title: 'Shop', tab: 2 } })
  await open(page)
  await page.evaluate('usher.identify(null)')
  await poll(page, '[usher.status(), heard]').toEqual(['connected', ['entered cart']])
  expect(warnings).toEqual([])
})

test('a browser that refuses cookies has one visitor per page', async ({ page }) => {
  await open(page, '', `Object.defineProperty(document, 'cookie', { get: () => '', set() {} })`)
  await page.evaluate(add)
  await finish(page)
  expect(await page.evaluate('heard')).toEqual(['entered cart', 'entered done'])
})

test('an event whose response is lost is retried, and counts once', async ({ page }) => {
  await page.route('**/v1/batch*', (route) => route.fetch().then(() => route.abort()), { times: 1 })
  await open(page)
  await page.evaluate(`usher.track('Order Completed', { total: 5 }); ${add}`)
  await poll(page, `[usher.get('product'), usher.get('spent')]`).toEqual(['hat', 5])
  expect(sent[1]).toEqual(sent[0])
})

const hide = `Object.defineProperty(document, 'hidden', { value: true })
  document.dispatchEvent(new Event('visibilitychange', { bubbles: true }))`
for (const how of ['left', 'hidden']) {
  test(`queued events are sent when the page is ${how}`, async ({ page }) => {
    await open(page, '', 'window.fetch = () => new Promise(() => {})')
    await signIn(page)
    await page.evaluate(add)
    await (how === 'left' ? page.goto('about:blank') : page.evaluate(hide))
    await expect(() => expect(isMember('cart', session!)).toBe(true)).toPass()
  })
}

test('a sign-in ends only the memberships that the user does not get', async ({ page }) => {
  await stopTimers(page)
  await open(page)
  await page.evaluate(`${add}; usher.track('Browsed')`)
  const state = `[usher.status(), usher.get('product'), heard.toSorted()]`
  const before = ['connected', 'hat', ['entered cart', 'entered guest']]
  await poll(page, state).toEqual(before)

  session = randomUUID()
  node.run('publish', session, '{"event": "Upgraded"}')
  const timestamp = new Date(Date.now() - 3_600_000)
  node.run('publish', session, JSON.stringify({ event: 'Order Completed', timestamp, properties: { total: 7 } }))
  const release = await holdEvents(page) // the user's stream opens before the merge
  await page.evaluate(`usher.identify('${session}')`)
  await poll(page, `usher.get('spent')`).toBe(7)
  expect(await page.evaluate(state)).toEqual(before)
  release()
  await expect.poll(() => isMember('cart', session!)).toBe(true)
  await finish(page)
  await page.clock.runFor(5000)
  await poll(page, state).toEqual([
    'connected',
    'hat',
    ['entered cart', 'entered done', 'entered guest', 'exited guest'],
  ])
})

for (const logout of ['reset()', 'identify(null)', `identify('ben')`]) {
  test(`${logout} leaves the next person no audience and no queued event`, async ({ page }) => {
    await stopTimers(page)
    await open(page)
    await page.evaluate(add)
    await poll(page, `[usher.has('cart'), usher.get('product')]`).toEqual([true, 'hat'])
    const release = await holdEvents(page)
    await signIn(page)
    await poll(page, 'usher.status()').toBe('connected')
    const ann = session!
    if (logout.includes('ben')) session = 'ben'
    const state = `[usher.has('cart'), usher.has('guest'), usher.get('product')]`
    expect(await page.evaluate(`usher.track('Browsed'); usher.${logout}; ${state}`)).toEqual([false, false, undefined])
    release()
    await finish(page)
    await page.clock.runFor(5000)
    expect(await page.evaluate(state)).toEqual([false, false, undefined])
    expect(sent.at(-1)!.anonymousId).not.toBe(sent[0]!.anonymousId)
    await expect.poll(() => isMember('guest', ann)).toBe(true)
  })
}

test('two tabs follow a change of user', async ({ page, context }) => {
  const other = await context.newPage()
  await open(page)
  await signIn(page)
  await open(other)
  await other.evaluate(add)
  for (const tab of [page, other]) await poll(tab, 'heard').toEqual(['entered cart'])
  await signIn(page)
  await poll(other, 'heard').toEqual(['entered cart', 'exited cart'])
  await finish(other)
  await other.evaluate(`usher.track('Browsed')`)
  await poll(page, 'heard').toEqual(['entered cart', 'exited cart', 'entered done', 'entered guest'])
})

test('nothing is stored or sent before consent', async ({ page, context }) => {
  const strict = node.run('keys', 'create', 'strict', '--public', '--require-consent', 'ads').trim()
  const requests: string[] = []
  page.on('request', (request) => !/shop|favicon/.test(request.url()) && requests.push(request.url()))
  await stopTimers(page)
  await open(page, `waitForConsent: true, writeKey: '${strict}'`)
  await page.evaluate(`usher.track('Browsed'); usher.reset()
    usher.identify('ann'); usher.track('Browsed'); usher.identify(null); ${add}; ${hide}`)
  await page.clock.runFor(10_000)
  expect(await page.evaluate('[usher.status(), sessionStorage.length]')).toEqual(['no_consent', 0])
  expect(await context.storageState()).toEqual({ cookies: [], origins: [] })
  expect([requests, warnings]).toEqual([[], []])
  await page.evaluate(`usher.consent(true, ['ads'])`)
  await poll(page, 'heard').toEqual(['entered cart'])
  expect(sent.map((e) => [e.event, e.userId])).toEqual([['Product Added', undefined]])
})

test('withdrawn consent discards the cookie, the memberships and unsent events', async ({ page, context }) => {
  await open(page)
  await page.evaluate(add)
  await poll(page, 'heard').toEqual(['entered cart'])
  const release = await holdEvents(page)
  await page.evaluate(`usher.page(); usher.track('Browsed'); usher.consent(false); usher.track('Browsed')`)
  expect(await page.evaluate(`[usher.status(), usher.has('cart')]`)).toEqual(['no_consent', false])
  expect(await context.cookies()).toEqual([])
  await page.evaluate(`usher.consent(true); usher.track('Done')`)
  release()
  await poll(page, 'heard').toEqual(['entered cart', 'exited cart', 'entered done'])
  expect(sent.map((e) => e.event)).not.toContain('Browsed')
})

test('after a refusal, only the withdrawals of identify calls are sent', async ({ page, context }) => {
  node.apply(`consent: newsletter
---
{consent: unsubscribed, withdrawn: true, granted: [false, null]}
---
{audience: opted-out, when: {all: [{trait: newsletter, eq: false}, {trait: unsubscribed, eq: true}, {trait: paid, eq: true}]}}`)
  const id = randomUUID()
  node.run('publish', id, '--traits', '{"newsletter": true, "paid": true}')
  await open(page, `withdrawn: { newsletter: false, unsubscribed: true, ads: ['denied', 'never'] }`)
  const release = await holdEvents(page)
  await page.evaluate(`usher.page()
    usher.identify('${id}', { newsletter: false, unsubscribed: false, email: 'a@example.com' })
    usher.consent(false)
    usher.track('Browsed', { newsletter: false })
    usher.identify(undefined, { plan: 'pro', newsletter: true })
    usher.identify(undefined, { unsubscribed: true, ads: 'never', paid: false })
    usher.identify(null, { newsletter: false })`)
  release()
  await expect.poll(() => node.run('members', 'opted-out')).toContain(id)
  const call = { type: 'identify', userId: id, withdrawal: true }
  expect(sent.filter((e) => e.type !== 'page')).toEqual([
    { ...call, traits: { newsletter: false } },
    { ...call, traits: { unsubscribed: true, ads: 'never' } },
  ])
  expect(await context.storageState()).toEqual({ cookies: [], origins: [] })
})

test('a refusal sends the withdrawals that waited for the decision', async ({ page, context }) => {
  await open(page, 'waitForConsent: true')
  await page.evaluate(`usher.page(); usher.identify('bea'); usher.identify(undefined, { sms: false, plan: 'pro' })
    usher.consent(false)`)
  await expect.poll(() => sent).toEqual([{ type: 'identify', userId: 'bea', traits: { sms: false }, withdrawal: true }])
  expect(await context.cookies()).toEqual([])
})

const optOut = `usher.identify(undefined, { newsletter: 'false', sms: 0, plan: 'pro' })`
for (const [when, calls] of [
  ['before', `${optOut}; usher.consent(false)`],
  ['after', `usher.consent(false); ${optOut}`],
]) {
  test(`a "reject all" button sends only the opt-out that it makes ${when} the refusal`, async ({ page, context }) => {
    await open(page)
    await signIn(page)
    await poll(page, 'usher.status()').toBe('connected')
    await page.evaluate(`usher.track('Browsed'); ${calls}`)
    const withdrawal = { type: 'identify', userId: session, traits: { newsletter: 'false', sms: 0 }, withdrawal: true }
    await expect.poll(() => sent.filter((e) => e.traits)).toEqual([withdrawal])
    expect(await context.cookies()).toEqual([])
  })
}

for (const decision of [true, false]) {
  test(`an opt-out waits for consent(${decision}), also through a logout and in a hidden page`, async ({ page }) => {
    const count = `window.requests = 0
      const { fetch } = window
      window.fetch = (...args) => (requests++, fetch(...args))
      navigator.sendBeacon = () => ++requests`
    await open(page, 'waitForConsent: true', count)
    await page.evaluate(`usher.identify('bea'); usher.identify(undefined, { sms: false, plan: 'pro' }); usher.reset()
      usher.identify('cy', { ads: false }); ${hide}`)
    expect(await page.evaluate('requests')).toBe(0)
    await page.evaluate(`usher.consent(${decision})`)
    await expect
      .poll(() => sent.map((e) => [e.userId, e.traits]))
      .toEqual([
        ['bea', { sms: false }],
        ['cy', { ads: false }],
      ])
  })
}

for (const [ahead, events] of [
  ['more events than fit in a beacon', `for (let i = 0; i < 40; i++) usher.track('Read', { text: 'x'.repeat(1000) })`],
  ['an event that the browser refuses as a beacon', `usher.track('Read', { text: 'x'.repeat(70000) })`],
]) {
  test(`an opt-out leaves the page behind ${ahead}`, async ({ page }) => {
    const id = randomUUID()
    node.run('publish', id, '--traits', '{"digest": true}')
    await open(page, '', 'window.fetch = () => new Promise(() => {})')
    await page.evaluate(`${events}; usher.identify('${id}', { digest: false })`)
    await page.goto('about:blank')
    await expect.poll(() => node.run('members', 'no-digest')).toContain(id)
  })
}

test('a stream that resumes without events does not lengthen the next wait', async ({ page }) => {
  const quiet = `window.streams = []
    window.EventSource = class extends EventTarget {
      readyState = 1
      constructor() { streams.push(super()) }
      close() {}
    }`
  await stopTimers(page)
  await open(page, `token: 'a.b.c'`, quiet)
  for (let expired = 0; expired < 5; expired++) {
    await page.clock.runFor(1000)
    await page.evaluate(`streams.at(-1).onopen(); Object.assign(streams.at(-1), { readyState: 2 }).onerror()`)
    await page.clock.runFor(100)
    await poll(page, 'streams.length').toBe(expired + 2)
  }
})

const tokenOf = (event: Record<string, unknown>) => (event.context as { visitorToken?: string }).visitorToken

test("a signed-in user subscribes, and nobody else's event has their token", async ({ page, context }) => {
  node.apply('consent: offers\n---\n{audience: subscribed, when: {trait: offers, eq: true}}')
  await stopTimers(page)
  await open(page)
  const ann = (session = 'ü;' + randomUUID()) // the token route returns her token throughout
  await page.evaluate(`usher.page(); usher.identify('${ann}', { offers: true })`)
  await poll(page, `usher.has('subscribed')`).toBe(true)
  const stored = JSON.stringify([await context.storageState(), await page.evaluate('({ ...sessionStorage })')])
  expect(stored).not.toContain(tokenOf(sent.at(-1)!))

  await page.evaluate(`${add}; usher.reset(); usher.track('Browsed'); usher.identify('eve', { offers: true })`)
  await expect
    .poll(() => sent.map((e) => [e.userId, Boolean(tokenOf(e))]))
    .toEqual([
      [undefined, false],
      [ann, true],
      [ann, true],
      [undefined, false],
      ['eve', false],
    ])
})

test('an event whose token has expired in the queue gets a new one', async ({ page }) => {
  await stopTimers(page)
  await open(page, 'token: () => window.token', `window.token = '${await signVisitor(key.secret, 'cy')}'`)
  await page.route('**/v1/batch*', (route) => route.abort(), { times: 1 })
  await Promise.all([page.waitForEvent('requestfailed'), page.evaluate(`usher.identify('cy')`)])
  const renewed = `e30.${Buffer.from('{"sub": "cy", "exp": 99999999999}').toString('base64url')}.signature`
  await page.evaluate(`window.token = '${renewed}'`)
  const later = () => page.clock.fastForward(3_700_000).then(() => sent.length)
  await expect.poll(later, { intervals: [50] }).toBeGreaterThan(1)
  expect(sent.slice(0, 2).map((e) => tokenOf(e) === renewed)).toEqual([false, true])
})

test('events do not wait for ever for a token', async ({ page }) => {
  await stopTimers(page)
  await open(page, 'token: () => new Promise(() => {})')
  await page.evaluate(`usher.identify('dee', { plan: 'pro' })`)
  const later = () => page.clock.fastForward(5000).then(() => sent[0]?.traits)
  await expect.poll(later, { intervals: [50] }).toEqual({ plan: 'pro' })
})

test('a page with an event SDK gets no second visitor', async ({ page, context }) => {
  await open(page, `analytics: { getAnonymousId: () => '${randomUUID()}' }`)
  await page.evaluate(`usher.page(); ${add}; usher.reset()`)
  await poll(page, 'usher.status()').toBe('connected')
  expect([sent, await context.cookies(), warnings]).toEqual([[], [], [expect.stringContaining('event SDK')]])
})

test('a GA4 purchase counts once in both forms, after a reload and after a sign-in', async ({ page }) => {
  const order = `{ transaction_id: 'T1', value: '30.5', items: [{ item_id: 'mug' }] }`
  const thanks = `window.dataLayer = [{ ecommerce: null }, { event: 'purchase', ecommerce: ${order} }]
    window.gtag = function () { dataLayer.push(arguments) }`
  await open(page, 'dataLayer: true', thanks)
  await poll(page, `usher.get('spent')`).toBe(30.5)
  await page.evaluate(`gtag('event', 'purchase', ${order}); gtag('event', 'purchase', { value: 1 })`)
  await signIn(page)
  await finish(page)
  await open(page, 'dataLayer: true', thanks)
  await page.evaluate(`dataLayer.push(null, () => {}, { event: 'gtm.js' }, { event: 'view_item', ecommerce: { items: 1 } })
    gtag('event', 'purchase', { transaction_id: 'T2', value: 100 })
    gtag('event', 'add_to_cart', { currency: 'EUR', items: [{ item_id: 'hat', price: '9', item_category: 'hats' }] })`)
  await poll(page, `[usher.get('product'), usher.get('spent'), dataLayer.length]`).toEqual(['hat', 130.5, 8])
  expect(sent.at(-1)!.properties).toEqual({
    product_id: 'hat',
    category: 'hats',
    price: 9,
    quantity: 1,
    currency: 'EUR',
  })
  expect(warnings).toEqual([expect.stringContaining('transaction_id'), expect.stringContaining('no items')])
})

for (const [status, options, calls, advice] of [
  ['no_visitor', '', '', 'analytics'],
  ['no_token', 'token: undefined', `usher.identify('eve')`, 'option token'],
  ['token_failed', `token: () => fetch('/broken')`, '', '500'],
  ['refused', `token: 'a.b.c'`, '', 'invalid token'],
  ['refused', `writeKey: 'mistyped'`, 'usher.identify(null)', 'invalid_write_key'],
  ['unreachable', '', 'usher.page()', 'not available'],
] as const) {
  test(`the status ${status} warns once: ${advice}`, async ({ page }) => {
    if (status === 'unreachable') await page.route('**/v1/me/**', (route) => route.abort())
    await stopTimers(page)
    await open(page, options)
    await page.evaluate(calls)
    const later = () => page.clock.fastForward(45_000).then(() => page.evaluate('usher.status()'))
    await expect.poll(later, { intervals: [50] }).toBe(status)
    await page.evaluate(`usher.connect({ ${options} })`)
    await expect.poll(later, { intervals: [50] }).toBe(status)
    expect(warnings).toEqual([expect.stringMatching(`${status}: .*${advice}`)])
  })
}

test('signVisitor refuses a missing secret or user', async () => {
  await expect(signVisitor(undefined, 'ann')).rejects.toThrow('secret')
  for (const id of ['', null, undefined, NaN, {}])
    await expect(signVisitor('s', id as string)).rejects.toThrow('user ID')
})

test("the first run shows a secret that signs its key's tokens", async ({ page }) => {
  await using fresh = await new Node().start('--gateway', '127.0.0.1:0')
  const events = await fresh.program.line(/^ +events +(\S+)/)
  await steps.createAdmin(page, await fresh.program.line(/^ +setup +(\S+)/))
  const writeKey = await steps.createWriteKey(page)
  const secret = await page.getByLabel('Signing secret').inputValue()
  expect(await page.evaluate('JSON.stringify([sessionStorage, localStorage])')).not.toContain(secret)
  await open(page, `gateway: '${events}', writeKey: '${writeKey}', token: '${await signVisitor(secret, 'ann')}'`)
  await poll(page, 'usher.status()').toBe('connected')
})

test.describe('in Tokyo', () => {
  test.use({ timezoneId: 'Asia/Tokyo' })

  test('every call has the time zone', async ({ page }) => {
    await open(page)
    await page.evaluate(`usher.page(); usher.identify(undefined, { plan: 'free' })`)
    await finish(page)
    expect(sent).toMatchObject(
      ['page', 'identify', 'track'].map((type) => ({ type, context: { timezone: 'Asia/Tokyo' } })),
    )
  })
})
