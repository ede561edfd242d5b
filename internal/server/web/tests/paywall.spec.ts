// Runs the manual's recipe for a metered paywall, with its own definitions, commands and code.

import { expect, type Page, test } from '@playwright/test'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { build, type Rolldown } from 'vite'
import { anonymousId, createServerClient, type ServerOptions } from '../../../../sdk/js/src/server'
import { inspector } from './accessible'
import { Node } from './node'
import { createAdmin } from './steps/builder'
import { button, field, openView } from './steps/operate'

type MayRead = (cookies?: string, userId?: string) => Promise<boolean>

const manual = readFileSync('../../../docs/reference/recipes.md', 'utf8')
const recipe = manual.split('\n## ').find((section) => section.startsWith('Metered paywall'))!
const blocks = [...recipe.matchAll(/```\w+\n(.*?)```/gs)].map((match) => match[1]!)
const [definitions = '', setup = '', serverCode = '', pageCode = '', subscribe = ''] = blocks

async function serve(listener: RequestListener) {
  const server = createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    host: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  }
}

function shell(node: Node, script: string, variables: Record<string, string> = {}): string {
  const usher = `usher() { "$USHER" "$@" --nats ${node.nats}; }`
  const env = { ...process.env, no_proxy: '127.0.0.1', ...variables }
  return execFileSync('bash', ['-ec', `${usher}\n${script}`], { cwd: node.data, env, encoding: 'utf8', stdio: 'pipe' })
}

/** Evaluates the recipe's module. A failed look-up would let the reader in, so here it fails the test. */
function loadServerCode(url: string, token: string): MayRead {
  const onError = (error: Error) => expect.soft(error).toBeUndefined()
  const scope = {
    anonymousId,
    createServerClient: (options: ServerOptions) => createServerClient({ ...options, url, onError, timeout: 30_000 }),
    process: { env: { USHER_LOOKUP_TOKEN: token } },
  }
  const body = serverCode.replace(/^import .*/, '').replace('export ', 'return ')
  return new Function(...Object.keys(scope), body)(...Object.values(scope))
}

/** Every path is an article. The cookie `user` stands for the site's session. */
async function startSite(gateway: string, writeKey: string, mayRead: MayRead) {
  const lib = { entry: '../../../sdk/js/src/index.ts', formats: ['iife' as const], name: 'sdk' }
  const built = await build({ configFile: false, logLevel: 'error', build: { write: false, lib } })
  const sdk = (built as Rolldown.RolldownOutput[])[0]!.output[0].code
  return serve(async ({ headers: { cookie } }, response) => {
    const allowed = await mayRead(cookie, /\buser=(\w+)/.exec(cookie ?? '')?.[1])
    response.writeHead(200, { 'Content-Type': 'text/html' }).end(`
      <link rel="icon" href="data:,"><h1>${allowed ? 'Article' : 'Subscribe'}</h1>
      <script>${sdk}</script>
      <script>
        window.usher = sdk.createClient(${JSON.stringify({ gateway, writeKey })})
        ${allowed ? pageCode : ''}
      </script>`)
  })
}

/** Runs an action, and waits until the gateway has accepted the page's call. */
async function sending(page: Page, action: () => Promise<unknown>) {
  await Promise.all([page.waitForResponse((r) => r.url().includes('/v1/batch') && r.ok()), action()])
}

test('the metered paywall holds through a forged trait, a sign-in and a campaign', async ({ page, browser }) => {
  const offered = new Set<string>()
  using vendor = await serve(async (request, response) => {
    offered.add(((await json(request)) as { to: string }).to)
    response.end()
  })
  await using node = await new Node().start('--gateway', '127.0.0.1:0', '--destination-allow-private', vendor.host)
  const gateway = await node.program.line(/^ +events +(\S+)/)
  await createAdmin(page, await node.program.line(/^ +setup +(\S+)/))

  writeFileSync(join(node.data, 'my.yaml'), definitions)
  const printed = shell(node, setup)
  const billingKey = /server_\w+/.exec(printed)![0]
  const mayRead = loadServerCode(node.console, printed.trim().split('\n').at(-1)!)
  using site = await startSite(gateway, /public_\w+/.exec(printed)![0], mayRead)
  await using reader = await browser.newPage()

  async function sees(heading: string, article: string) {
    await reader.goto(`http://${site.host}/${article}`)
    expect(await reader.getByRole('heading').textContent(), article).toBe(heading)
  }
  const reads = (article: string) => sending(reader, () => sees('Article', article))
  const isStopped = () => sees('Subscribe', 'another')
  const calls = (code: string) => sending(reader, () => reader.evaluate(code))
  function bill(status: string) {
    const command = subscribe.replace(/http:\/\/[^/]+/, gateway).replace('active', status)
    shell(node, command, { BILLING_KEY: billingKey })
  }

  await test.step('a guest gets three different articles', async () => {
    for (const article of ['storm', 'storm', 'flood', 'vote']) await reads(article)
    await isStopped()
  })

  await test.step('the count follows a sign-in, and a page cannot subscribe before or after it', async () => {
    await calls(`usher.identify(undefined, { status: 'active' })`)
    await isStopped()
    await calls(`document.cookie = 'user=ann'; usher.identify('ann')`)
    await isStopped()
    await calls(`usher.identify('ann', { status: 'active' })`)
    await isStopped()
  })

  await test.step('a subscription lifts the paywall until it ends', async () => {
    bill('active')
    await reads('budget')
    bill('cancelled')
    await isStopped()
  })

  await test.step('a launch with a holdout leaves the audience alone', async () => {
    node.apply(`{channel: email, url: "http://${vendor.host}/send", address: {trait: email}, consent: none}`)
    const before = node.run('get', 'paywall')
    await page.goto(`${node.console}#/launch`)
    await field(page, 'Channel').selectOption('email')
    await field(page, 'Start from').selectOption('paywall')
    await field(page, 'Name').fill('Offer')
    await field(page, 'Holdout').selectOption('50')
    await button(page, 'Launch').click()
    await button(page, 'Launch anyway').click()
    await expect(page.getByTestId('state')).toHaveText('Running')
    expect(node.run('get', 'paywall')).toBe(before)
    await openView(page, 'Audiences')
    await expect(page.locator('[data-audience="paywall"]')).toBeVisible()
    await inspector(page)('paywall-list')
    await isStopped()
  })

  await test.step('held-out readers get no offer, and are stopped like the others', async () => {
    const ids = Array.from({ length: 24 }, (_, i) => `reader${i}`)
    const batch = ids.flatMap((userId) => [
      { type: 'identify', userId, traits: { email: `${userId}@example.com` } },
      ...['a', 'b', 'c'].map((id) => ({
        type: 'track',
        userId,
        event: 'Article Read',
        properties: { article_id: id },
      })),
    ])
    await expect(await page.request.post(`${gateway}/v1/batch`, { data: { writeKey: billingKey, batch } })).toBeOK()
    for (const id of ids) expect(await mayRead('', id), id).toBe(false)

    const treated = ids.filter((id) => JSON.parse(node.run('explain', 'offer', id, '--json')).member)
    expect(treated.length).toBeGreaterThan(0)
    expect(treated.length).toBeLessThan(ids.length)
    await expect.poll(() => offered).toEqual(new Set(treated.map((id) => `${id}@example.com`)))
    await reader.evaluate(`document.cookie = 'user=${ids.find((id) => !treated.includes(id))}'`)
    await isStopped()
  })
})
