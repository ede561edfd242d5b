// Tests sdk/js as a customer gets it: the output of `npm pack`, installed outside the checkout, with the code of
// docs/browser.md.

import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'
import { expect, type Page, test } from '@playwright/test'
import { build } from 'vite'
import { Node } from './node'

declare const shown: string[]

const definitions = `audience: hesitating
when: {event: Product Viewed, since: Order Completed}
---
audience: risky
when: {event: Product Viewed}
public: false
---
attribute: recent_products
value: {last: product_id, of: Product Viewed, keep: 5, within: 1d}
public: true
---
attribute: views
value: {event: Product Viewed}
`

const sources = {
  'package.json': '{"type": "module"}',
  'tsconfig.json': JSON.stringify({
    compilerOptions: {
      strict: true,
      noEmit: true,
      skipDefaultLibCheck: true,
      module: 'nodenext',
      jsx: 'react-jsx',
      types: ['node'],
    },
    include: ['*.ts', '*.tsx'],
  }),
  'index.html': `<!doctype html><meta charset="utf-8"><script src="/segment.js"></script>
    <div id="app"></div><script type="module" src="/main.tsx"></script>`,
  'main.tsx': `import { StrictMode, useEffect } from 'react'
    import { createRoot, hydrateRoot } from 'react-dom/client'
    import { App } from './App.js'
    const root = document.getElementById('app')!
    function Page() {
      useEffect(() => void (document.title = 'mounted'), [])
      return <StrictMode><App initial={JSON.parse(root.dataset.initial ?? 'null') ?? undefined} /></StrictMode>
    }
    if (root.dataset.initial) hydrateRoot(root, <Page />)
    else createRoot(root).render(<Page />)`,
  'render.tsx': `import { renderToString } from 'react-dom/server'
    import { App } from './App.js'
    import { initialState } from './state.js'
    const initial = await initialState(process.argv[2])
    console.log(renderToString(<div id="app" data-initial={JSON.stringify(initial)}><App initial={initial} /></div>))`,
  'tag.ts': `import type {} from '@usher-audiences/sdk/global'
    export const member: boolean = usher.has('hesitating')
    // @ts-expect-error: there is no such type of transition
    usher.on('joined', '*', () => {})`,
}

const servers: Server[] = []
let project: string
let node: Node
let gateway: string
let writeKey: string
let token: string
let site: string

async function run(program: string, ...args: string[]) {
  const env = { ...process.env, USHER_LOOKUP_TOKEN: token }
  return promisify(execFile)(program, args, { cwd: project, env }).catch((error) => {
    throw new Error(error.message + error.stdout)
  })
}

async function listen(handler: RequestListener): Promise<string> {
  const server = createServer(handler).listen(0, '127.0.0.1')
  servers.push(server)
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Returns the first block of docs/browser.md in a language, with this test's addresses and a patient timeout. */
function documented(language: string): string {
  return new RegExp('```' + language + '\n([^]*?)```')
    .exec(readFileSync('../../../docs/browser.md', 'utf8'))![1]!
    .replace('http://127.0.0.1:8080', gateway)
    .replace('http://127.0.0.1:8081', node.console)
    .replace("'KEY'", `'${writeKey}'`)
    .replace('timeout: 200', 'timeout: 60000')
}

async function createProject() {
  const files = { ...sources, 'App.tsx': documented('tsx'), 'state.ts': documented('ts') }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text)
  const packed = (await run('npm', 'pack', '--silent', resolve('../../../sdk/js'))).stdout.trim()
  expect(documented('sh')).toContain(packed)
  await run('npm', 'install', '--offline', '--no-audit', '--no-fund', `./${packed}`)
  mkdirSync(join(project, 'node_modules/@types'))
  for (const name of ['react', 'react-dom', '@types/react', '@types/react-dom', '@types/node'])
    symlinkSync(resolve('node_modules', name), join(project, 'node_modules', name))
  const config = { root: project, configFile: false, logLevel: 'error' } as const
  // React's development build subscribes twice in StrictMode, and reports hydration mismatches.
  await build({ ...config, define: { 'process.env.NODE_ENV': '"development"' }, build: { minify: false } })
  await build({ ...config, build: { ssr: 'render.tsx', outDir: 'server' } })
}

/** Serves the Vite app at /, and the same page with server rendering at /rendered. Nobody is signed in. */
const serveSite: RequestListener = async ({ url, headers }, response) => {
  const send = (type: string, body: string) => response.writeHead(200, { 'Content-Type': type }).end(body)
  const index = readFileSync(join(project, 'dist/index.html'), 'utf8')
  if (url === '/') send('text/html', index)
  else if (url === '/rendered') {
    const { stdout } = await run('node', 'server/render.js', headers.cookie ?? '')
    send('text/html', index.replace('<div id="app"></div>', stdout))
  } else if (url === '/segment.js') {
    const sdk = readFileSync('node_modules/@segment/analytics-next/dist/umd/index.js', 'utf8')
    const settings = JSON.stringify({ writeKey, cdnURL: gateway })
    send('text/javascript', `${sdk}\nwindow.analytics = AnalyticsNext.AnalyticsBrowser.load(${settings})`)
  } else if (existsSync(join(project, 'dist', url!)))
    send('text/javascript', readFileSync(join(project, 'dist', url!), 'utf8'))
  else response.writeHead(url === '/usher-token' ? 401 : 404).end()
}

test.beforeAll(async () => {
  project = mkdtempSync(join(tmpdir(), 'usher-package-'))
  node = await new Node().start('--gateway', '127.0.0.1:0')
  gateway = await node.program.line(/^ +events +(\S+)/)
  node.apply(definitions)
  writeKey = node.run('keys', 'create', 'shop', '--public').trim()
  token = node.run('tokens', 'create', 'site', '--scope', 'lookup').trim()
  await createProject()
  site = await listen(serveSite)
})

test.afterAll(async () => {
  for (const server of servers) server.close().closeAllConnections()
  rmSync(project, { recursive: true })
  await node[Symbol.asyncDispose]()
})

let errors: string[]
test.beforeEach(({ context }) => {
  errors = []
  context.on('weberror', (error) => errors.push(error.error().message))
})
test.afterEach(() => expect(errors).toEqual([]))

const view = (page: Page, product: string) =>
  page.evaluate(`void analytics.track('Product Viewed', { product_id: '${product}' })`)

/** Returns the JSON result of an expression that a Node process evaluates with the server entry point in scope. */
async function onServer(expression: string) {
  const code = `import { anonymousId, createServerClient } from '@usher-audiences/sdk/server'
    console.log(JSON.stringify(await (${expression})))`
  const { stdout, stderr } = await run('node', '--input-type=module', '--eval', code)
  return { result: JSON.parse(stdout), stderr }
}

test('the declarations type-check a strict project', async () => {
  expect((await run(resolve('node_modules/.bin/tsc'))).stdout).toBe('')
})

/** Returns the minified browser bundle of a module, without React. */
async function bundle(code: string) {
  writeFileSync(join(project, 'entry.js'), code)
  const lib = { entry: 'entry.js', formats: ['iife' as const], name: 'sdk', fileName: () => 'sdk.js' }
  const options = { lib, outDir: 'bundle', rolldownOptions: { external: ['react'] } }
  await build({ root: project, configFile: false, logLevel: 'silent', build: options })
  return readFileSync(join(project, 'bundle/sdk.js'), 'utf8')
}

test('the browser part is under 8 KB gzipped', async () => {
  const code = await bundle(`export * from '@usher-audiences/sdk'; export * from '@usher-audiences/sdk/react'`)
  expect(code).toContain('sendBeacon')
  expect(gzipSync(code).length).toBeLessThan(8000)
})

test('signVisitor reaches a server, and no browser bundle', async () => {
  const { result } = await onServer(`import('@usher-audiences/sdk/token').then((m) => m.signVisitor('secret', 42))`)
  expect(JSON.parse(Buffer.from(result.split('.')[1], 'base64url').toString()).sub).toBe('42')
  await expect(bundle(`export * from '@usher-audiences/sdk/token'`)).rejects.toThrow(/not exported/)
  const others = ['', '/react', '/server'].map((path) => `export * from '@usher-audiences/sdk${path}'`)
  expect(await bundle(others.join('\n'))).not.toContain('HMAC')
})

test('the package has the licence', () => {
  const packed = readFileSync(join(project, 'node_modules/@usher-audiences/sdk/LICENSE'), 'utf8')
  expect(packed).toBe(readFileSync('../../../LICENSE', 'utf8'))
})

test('a Vite app follows its visitor until they sign out', async ({ page }) => {
  await page.goto(site)
  await expect(page.locator('#app')).toHaveText('Shop')
  await view(page, 'kettle')
  await expect(page.locator('#app')).toHaveText('ShopQuestions about kettle?')
  await page.evaluate('void analytics.reset()')
  await expect(page.locator('#app')).toHaveText('Shop')
  await view(page, 'mug')
  await expect(page.locator('#app')).toHaveText('ShopQuestions about mug?')
})

test('a Vite app renders while the gateway is unreachable', async ({ page }) => {
  await page.route(`${gateway}/v1/me/**`, (route) => route.abort())
  await Promise.all([page.waitForEvent('requestfailed'), page.goto(site)])
  await expect(page.locator('#app')).toHaveText('Shop')
})

test('a server-rendered page does not flicker', async ({ page }) => {
  await page.goto(site)
  await view(page, 'kettle')
  await expect(page.getByText('Questions about kettle?')).toBeVisible()

  // The stream is held back until React has hydrated, and every text that the page shows is recorded.
  await page.route(`${gateway}/v1/me/stream*`, async (route) => {
    await expect(page).toHaveTitle('mounted')
    await route.continue()
  })
  await page.addInitScript(`window.shown = []
    const record = () => {
      const text = document.getElementById('app').textContent
      if (text !== shown.at(-1)) shown.push(text)
    }
    document.addEventListener('readystatechange', () => {
      record()
      new MutationObserver(record).observe(document.body, { subtree: true, childList: true, characterData: true })
    }, { once: true })`)
  const [, response] = await Promise.all([page.waitForResponse(/me\/stream/), page.goto(`${site}/rendered`)])
  expect(await response!.text()).not.toMatch(/risky|views/)
  await view(page, 'mug')
  await expect(page.getByText('mug')).toBeVisible()
  await page.evaluate(`void analytics.track('Order Completed')`)
  await expect(page.locator('#app')).toHaveText('Shop')
  expect(await page.evaluate(() => shown)).toEqual([
    'ShopQuestions about kettle?',
    expect.stringMatching(/^ShopQuestions about (kettle, mug|mug, kettle)\?$/),
    'Shop',
  ])
})

test('the server client looks up any key', async () => {
  const key = 'ann/ü 50%?#@example.com'
  node.run('publish', key, '{"event": "Product Viewed"}')
  const usher = `createServerClient(${JSON.stringify({ url: node.console, token, timeout: 60_000 })})`
  const members = `Promise.all(['${key}', 'bob', undefined].map((key) => ${usher}.isMember('hesitating', key)))`
  await expect.poll(() => onServer(members)).toEqual({ result: [true, false, false], stderr: '' })
})

test('the server client makes consistent look-ups on request', async () => {
  const both = (url: string): string => `(async (usher) => [
    await usher.isMember('hesitating', 'cleo', { consistent: true }),
    (await usher.lookUp('cleo', { audiences: ['hesitating'] }, { consistent: true })).audiences,
  ])(createServerClient(${JSON.stringify({ url, token, timeout: 60_000 })}))`
  const stub = await listen((request, response) => {
    response.statusCode = request.url?.endsWith('?consistent=true') ? 200 : 400
    response.end('{"member": true, "memberships": ["hesitating"], "attributes": {}}')
  })
  node.run('publish', 'cleo', '{"event": "Product Viewed"}')
  for (const url of [node.console, stub]) {
    expect(await onServer(both(url))).toEqual({ result: [true, ['hesitating']], stderr: '' })
  }
})

test('a cookie that names a user finds nothing', async () => {
  const key = randomUUID()
  node.run('publish', key, '{"event": "Product Viewed"}')
  const usher = `createServerClient(${JSON.stringify({ url: node.console, token, timeout: 60_000 })})`
  const found = `Promise.all(${JSON.stringify([key, { anonymousId: key }])}.map(async (visitor) =>
    (await ${usher}.lookUp(visitor, { audiences: ['hesitating'] })).audiences))`
  await expect.poll(() => onServer(found)).toEqual({ result: [['hesitating'], []], stderr: '' })
})

test('the server client reports no membership after a failure, and warns once', async () => {
  const failures: [url: string, timeout: number, warning: string][] = [
    [await listen(() => {}), 200, 'timeout'],
    [await listen((_, response) => response.write('{')), 200, 'timeout'],
    [await listen((request) => request.destroy()), 60_000, 'fetch failed'],
    [await listen((_, response) => response.end('<html>')), 60_000, 'JSON'],
    [node.console, 60_000, 'status 401'],
  ]
  for (const [url, timeout, warning] of failures) {
    const { result, stderr } = await onServer(`(async (usher) =>
      [await usher.isMember('hesitating', 'ann'), await usher.lookUp('ann', { audiences: ['hesitating'] })]
    )(createServerClient(${JSON.stringify({ url, timeout, token: 'wrong' })}))`)
    expect(result).toEqual([false, { audiences: [], attributes: {} }])
    expect(stderr.trim().split('\n')).toEqual([expect.stringContaining(warning)])
  }
})

test("anonymousId prefers the package's cookie", async () => {
  const id = randomUUID()
  const cookies = [`ajs_anonymous_id=${randomUUID()}; usher_visitor=${id}.ann`, 'usher_visitor=ann.']
  expect((await onServer(`${JSON.stringify(cookies)}.map(anonymousId)`)).result).toEqual([id, null])
})

test('anonymousId accepts only a UUID', async () => {
  const id = randomUUID()
  const name = 'ajs_anonymous_id'
  const cookies = [`a=b; ${name}=${id}; c=d`, `${name}=%22${id}%22`, `${name}=u_42`, `${name}=${id}x`, `x${name}=${id}`]
  const { result } = await onServer(`${JSON.stringify([...cookies, null])}.map(anonymousId)`)
  expect(result).toEqual([id, id, null, null, null, null])
})
