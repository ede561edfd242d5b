// Tests the npm package, usher.js and the plugin on pages that Chromium caches, restores and prerenders.

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, test } from '@playwright/test'
import { build, type Rolldown } from 'vite'
import { signVisitor } from '../../../../sdk/js/src/token'
import { Node } from './node'
import { type Page, Unattached } from './unattached'

const definitions = `audience: cart
when: {event: Added, since: Ordered}
---
audience: vip
when: {event: Upgraded}
---
audience: done
when: {event: Done}
`

type Sent = { type: string; event?: string; userId?: string; timestamp?: string; traits?: object }

let node: Node
let browser: Unattached
let upstream: string
let gateway: string // the address of the proxy
let key: { key: string; secret: string }
let host: string // each test has its own cookies
let session: string | undefined // who is signed in at the site's backend
let sent: Sent[] // the events that have reached the gateway
let failing: boolean // whether the gateway refuses events for now
let streams: Set<unknown> // the open streams
const files: Record<string, string> = {}

const proxy = createServer(async (incoming, response) => {
  const { method, url, headers } = incoming
  const body = await text(incoming).catch(() => '')
  if (url!.startsWith('/v1/batch') && body) {
    if (failing) return response.writeHead(503, { 'Access-Control-Allow-Origin': '*' }).end()
    if (headers.origin?.includes(host)) sent.push(...JSON.parse(body).batch)
  }
  const forwarded = request(upstream + url, { method, headers, agent: false }, (answer) => {
    response.writeHead(answer.statusCode!, answer.headers).flushHeaders()
    answer.pipe(response)
  })
  forwarded.on('error', () => response.destroy()).end(body)
  if (url!.startsWith('/v1/me/stream') && headers.origin?.includes(host)) streams.add(response)
  response.on('close', () => {
    streams.delete(response)
    forwarded.destroy()
  })
})

test.beforeAll(async () => {
  browser = await new Unattached(async ({ url }, response) => {
    if (url === '/token') response.end(session && (await signVisitor(key.secret, session)))
    else response.writeHead(200, { 'Content-Type': 'text/javascript' }).end(files[url!])
  }).start()
  node = await new Node().start('--gateway', '127.0.0.1:0')
  upstream = await node.program.line(/^ +events +(\S+)/)
  node.apply(definitions)
  key = JSON.parse(node.run('keys', 'create', 'shop', '--public', '--json'))
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  gateway = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
  const lib = { entry: '../../../sdk/js/src/index.ts', formats: ['iife' as const], name: 'sdk' }
  const built = await build({ configFile: false, logLevel: 'error', build: { write: false, lib } })
  files['/sdk.js'] = (built as Rolldown.RolldownOutput[])[0]!.output[0].code
  files['/segment.js'] = readFileSync('node_modules/@segment/analytics-next/dist/umd/index.js', 'utf8')
})

test.afterAll(async () => {
  await browser.stop()
  proxy.close().closeAllConnections()
  await node[Symbol.asyncDispose]()
})

test.beforeEach(() => {
  host = randomUUID()
  session = undefined
  sent = []
  failing = false
  streams = new Set()
})
test.afterEach(() => browser.closePages())

const hear = `var heard = []
  usher.on('entered', '*', (t) => heard.push('entered ' + t.audience))
  usher.on('exited', '*', (t) => heard.push('exited ' + t.audience + ' by ' + t.cause))`

/** Returns a page with the npm package. `calls` runs after the client is created, and `before` before. */
const withPackage = (calls = '', before = '') =>
  browser.page(`<script src="/sdk.js"></script><script>${before}
    var usher = sdk.createClient({ gateway: '${gateway}', writeKey: '${key.key}', token: () => fetch('/token') })
    ${hear}; ${calls}</script>`)

const withScripts = (calls: string, before = '') =>
  browser.page(`<script>${before}</script>
    <script src="${gateway}/v1/usher.js?writeKey=${key.key}"></script>
    <script src="${gateway}/v1/plugin.js?writeKey=${key.key}"></script>
    <script>${hear}</script>${calls}`)

// Chrome discards a cached page that gets a message. Without the channel, it is restored and has heard nothing.
const noMessages = 'delete window.BroadcastChannel'

const poll = (page: Page, code: string) => expect.poll(() => page.run(code), { intervals: [50] })
const go = (from: Page, to: Page) => from.leave(`location.href = '${to.path}'`)
const find = (event: string) => sent.find((e) => e.event === event)

async function open(page: Page): Promise<Page> {
  await browser.open(host, page)
  return page
}

async function back(from: Page, to: Page) {
  await from.leave('history.back()')
  expect(await to.run('restored'), 'the page came from the back/forward cache').toBe(true)
}

async function prerender(from: Page, page: Page): Promise<Page> {
  const rules = JSON.stringify({ prerender: [{ urls: [page.path] }] })
  const script = JSON.stringify({ type: 'speculationrules', textContent: rules })
  await from.run(`document.head.append(Object.assign(document.createElement('script'), ${script}))`)
  expect(await page.run('document.prerendering'), 'the page is being prerendered').toBe(true)
  return page
}

async function activate(from: Page, page: Page) {
  await go(from, page)
  await poll(
    page,
    `[document.prerendering, performance.getEntriesByType('navigation')[0].activationStart > 0]`,
  ).toEqual([false, true])
}

async function track(userId: string, event: string) {
  const body = JSON.stringify({ userId, event })
  expect((await fetch(`${upstream}/v1/track?writeKey=${key.key}`, { method: 'POST', body })).status).toBe(200)
}

/** Sends an opt-out and waits for it. It follows whatever else the page has queued. */
async function optOut(page: Page, id: string) {
  await page.run(`usher.identify(${id}, { newsletter: false, plan: 'pro' })`)
  await expect.poll(() => sent.some((e) => e.traits)).toBe(true)
}

const withdrawal = (userId: string) => ({ type: 'identify', userId, traits: { newsletter: false }, withdrawal: true })

test('a withdrawal stops an open tab, and a restored page with its queued events', async () => {
  const ann = (session = randomUUID())
  const tab = await open(withPackage(`usher.identify('${ann}'); usher.track('Added')`))
  await poll(tab, `usher.has('cart')`).toBe(true)
  const shop = await open(withPackage('', `addEventListener('pageshow', (e) => e.persisted && usher.page())`))
  await poll(shop, `usher.has('cart')`).toBe(true)
  failing = true
  await shop.run(`navigator.sendBeacon = () => false; usher.track('Queued')`)
  const privacy = withPackage()
  await go(shop, privacy)
  await privacy.run('usher.consent(false)')
  failing = false
  sent = []
  await back(privacy, shop)

  for (const page of [shop, tab]) {
    await poll(page, `[usher.status(), usher.has('cart')]`).toEqual(['no_consent', false])
    await page.run(`usher.page(); usher.track('Added')`)
    await optOut(page, 'undefined')
    expect([sent.splice(0), await page.run('document.cookie')]).toEqual([[withdrawal(ann)], ''])
  }
  await expect.poll(() => streams.size).toBe(0)
  await shop.run(`usher.consent(true); usher.identify('${ann}'); usher.track('Done')`)
  await poll(shop, `usher.has('done')`).toBe(true)
})

test('a restored page has no stream while cached, and then hears each change once', async () => {
  const ann = (session = randomUUID())
  await track(ann, 'Upgraded')
  const pages = [withPackage(), withScripts(`<script>usher.connect({ token: () => fetch('/token') })</script>`)]
  await open(pages[0]!)
  const blank = browser.page('')
  for (const [i, page] of pages.entries()) {
    await poll(page, 'heard').toEqual(['entered vip'])
    await go(page, pages[i + 1] ?? blank)
  }
  await expect.poll(() => streams.size).toBe(0)
  await track(ann, 'Added')
  await track(ann, 'Ordered')
  await track(ann, 'Done')
  await expect.poll(() => node.run('members', 'done')).toContain(ann)

  const heard = ['entered vip', 'entered cart', 'exited cart by event', 'entered done']
  for (const i of [1, 0]) {
    await back(pages[i + 1] ?? blank, pages[i]!)
    await poll(pages[i]!, '[usher.status(), heard]').toEqual(['connected', heard])
  }
})

test('a restored page shows the next user nothing of the previous one', async () => {
  const [ann, ben] = [(session = randomUUID()), randomUUID()]
  await track(ben, 'Upgraded')
  const shop = await open(withPackage(`usher.identify('${ann}'); usher.track('Added')`, noMessages))
  await poll(shop, `usher.has('cart')`).toBe(true)
  await shop.run(`addEventListener('pageshow', () => (window.shown = usher.has('cart')))`)
  const login = withPackage('', noMessages)
  await go(shop, login)
  await login.run(`usher.reset(); usher.identify('${(session = ben)}')`)
  await back(login, shop)
  expect(await shop.run('shown')).toBe(false)
  await shop.run(`usher.track('Done')`)
  await poll(shop, 'heard.slice(1).sort()').toEqual(['entered done', 'entered vip', 'exited cart by reset'])
  expect(find('Done')!.userId).toBe(ben)
})

for (const [change, logout] of [
  ['a logout and a sign-in', 'loaded.reset()'],
  ['a sign-in of another user', ''],
]) {
  test(`a restored page with usher.js follows ${change} with Segment's SDK`, async () => {
    const [ann, ben] = [(session = randomUUID()), randomUUID()]
    await track(ann, 'Added')
    await track(ben, 'Upgraded')
    const segment = `<script src="/segment.js"></script><script>
      var analytics = AnalyticsNext.AnalyticsBrowser.load({ writeKey: '${key.key}', cdnURL: '${gateway}' })</script>`
    const shop = await open(withScripts(segment, noMessages))
    await shop.run(`analytics.identify('${ann}').then(() => usher.connect({ token: () => fetch('/token') }))`)
    await poll(shop, 'heard').toEqual(['entered cart'])
    const login = browser.page(segment)
    await go(shop, login)
    await login.run(`analytics.then(async ([loaded]) => { ${logout}; await loaded.identify('${(session = ben)}') })`)
    await back(login, shop)
    await poll(shop, `[heard[1], usher.has('vip')]`).toEqual(['exited cart by reset', true])
  })
}

test('a prerendered page makes no request, and its calls are dated at the activation', async () => {
  const count = `var requests = 0
    for (const name of ['fetch', 'EventSource']) window[name] = new Proxy(window[name], {
      apply: (f, _, args) => (args[0].startsWith('/command') || requests++, f(...args)),
      construct: (F, args) => (requests++, new F(...args)),
    })`
  const copy = `<script>usher.connect({ anonymousId: '${host}' })
    usherPlugin.rudderstack.track(null, null, {
      message: { type: 'track', event: 'Upgraded', anonymousId: '${host}', originalTimestamp: new Date() },
    })</script>`
  let from = await open(browser.page(''))
  for (const [page, event, audience] of [
    [withScripts(copy, count), 'Upgraded', 'vip'],
    [withPackage(`usher.reset(); usher.track('Added')`, count), 'Added', 'cart'],
  ] as const) {
    await prerender(from, page)
    expect(await page.run('[requests, document.cookie]')).toEqual([0, ''])
    const opened = await page.run<number>('Date.now()')
    await activate(from, page)
    await poll(page, 'heard').toEqual([`entered ${audience}`])
    expect(Date.parse(find(event)!.timestamp!)).toBeGreaterThanOrEqual(opened)
    from = page
  }
})

for (const [when, first, before] of [
  ['before the visitor had a cookie', '', ''],
  ['in a browser without messages', 'usher.page()', noMessages],
]) {
  test(`a withdrawal reaches a page that was prerendered ${when}`, async () => {
    const shop = await open(withPackage(first, before))
    const checkout = await prerender(shop, withPackage(`usher.consent(true); usher.track('Checkout')`, before))
    await shop.run('usher.consent(false)')
    if (!first) await poll(checkout, 'usher.status()').toBe('no_consent')
    await activate(shop, checkout)
    await optOut(checkout, `'ann'`)
    expect(sent.filter((e) => e.type !== 'page')).toEqual([withdrawal('ann')])
    expect(await checkout.run('[usher.status(), document.cookie]')).toEqual(['no_consent', ''])
  })
}

for (const [change, first, second] of [
  ['logout', 'ann', null],
  ['sign-in', null, 'ben'],
]) {
  test(`a prerendered page does not undo a later ${change}`, async () => {
    const identify = (id: unknown) => `usher.identify(${JSON.stringify(id)})`
    const shop = await open(withPackage(`${identify(first)}; usher.page()`))
    const checkout = await prerender(shop, withPackage(`${identify(first)}; usher.track('Checkout')`))
    const cookie = await shop.run(`${identify(second)}; document.cookie`)
    await activate(shop, checkout)
    await expect.poll(() => find('Checkout')).toBeDefined()
    expect(find('Checkout')!.userId ?? null).toBe(second)
    expect(await checkout.run('document.cookie')).toBe(cookie)
  })
}
