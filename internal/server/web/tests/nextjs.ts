// Builds the Next.js app of docs/browser.md for production, from the output of `npm pack`. `make nextjs` runs it.

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { expect, test } from '@playwright/test'
import { Node } from './node'

const installation = process.env.NEXTJS! // the directory whose node_modules has Next.js and React
const next = join(installation, 'node_modules/next/dist/bin/next')

// With agentUpgrade, a build asks the internet for newer versions.
const config = { turbopack: { root: installation }, experimental: { cpus: 1, agentUpgrade: false } }

const sources = {
  'package.json': '{"type": "module"}',
  'next.config.js': `export default ${JSON.stringify(config)}`,
  'app/session.js': `import { cookies } from 'next/headers'
    export const currentUserId = async () => (await cookies()).get('session')?.value ?? null`,
  'app/pricing/page.jsx': `import { anonymousId, createServerClient } from '@usher-audiences/sdk/server'
    import { headers } from 'next/headers'
    const usher = createServerClient({ url: process.env.USHER_URL, token: process.env.USHER_LOOKUP_TOKEN, timeout: 60000 })
    export default async function Pricing() {
      const visitor = { anonymousId: anonymousId((await headers()).get('cookie')) }
      const { audiences } = await usher.lookUp(visitor, { audiences: ['hesitating'] })
      return <h1>{audiences.length ? 'Welcome back' : 'Pricing'}</h1>
    }`,
}

let project: string
let node: Node
let server: ChildProcess | undefined
let site: string

/** Returns the code blocks of docs/browser.md that start with a file's name, by that name. */
function documented(gateway: string, writeKey: string) {
  const blocks = readFileSync('../../../docs/browser.md', 'utf8').matchAll(/```jsx?\n *\/\/ (\S+\.jsx?)\n([^]*?)```/g)
  const options = `'${writeKey}', renewCookie: '/usher-cookie'`
  return [...blocks].map(
    ([, name, code]) => [name!, code!.replace('http://127.0.0.1:8080', gateway).replace("'KEY'", options)] as const,
  )
}

/** Returns the address that a server prints. */
async function address({ stdout }: ChildProcess) {
  for await (const line of createInterface({ input: stdout! })) {
    const url = /http:\/\/127\.0\.0\.1:\d+/.exec(line)
    if (url) return url[0]
  }
  throw new Error('next start ended without an address')
}

test.beforeAll(async () => {
  test.setTimeout(600_000)
  project = mkdtempSync(join(installation, 'app-'))
  node = await new Node().start('--gateway', '127.0.0.1:0')
  const gateway = await node.program.line(/^ +events +(\S+)/)
  node.apply('{audience: hesitating, when: {page: Pricing, count: 2, within: 1d}}')
  const { key, secret } = JSON.parse(node.run('keys', 'create', 'shop', '--public', '--json'))
  for (const [name, text] of [...Object.entries(sources), ...documented(gateway, key)]) {
    mkdirSync(dirname(join(project, name)), { recursive: true })
    writeFileSync(join(project, name), text)
  }

  const env = {
    ...process.env,
    NEXT_TELEMETRY_DISABLED: '1',
    NEXT_IGNORE_INCORRECT_LOCKFILE: '1', // or Next.js completes the lock file from the registry
    USHER_URL: node.console,
    USHER_SECRET: secret,
    USHER_LOOKUP_TOKEN: node.run('tokens', 'create', 'site', '--scope', 'lookup').trim(),
  }
  const run = (program: string, ...args: string[]) =>
    promisify(execFile)(program, args, { cwd: project, env }).catch((error) => {
      throw new Error(error.message + error.stdout)
    })
  const packed = (await run('npm', 'pack', '--silent', resolve('../../../sdk/js'))).stdout.trim()
  await run('npm', 'install', '--offline', '--no-audit', '--no-fund', `./${packed}`)
  await run('node', next, 'build')
  const start = [next, 'start', '--hostname', '127.0.0.1', '--port', '0']
  server = spawn('node', start, { cwd: project, env, stdio: ['ignore', 'pipe', 'inherit'] })
  site = await address(server)
})

test.afterAll(async () => {
  if (server?.kill('SIGKILL')) await once(server, 'exit')
  rmSync(project, { recursive: true })
  await node[Symbol.asyncDispose]()
})

test('a Next.js app shows the banner, looks its visitor up and renews the cookie', async ({ page, context }) => {
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  const banner = page.getByText('Questions about pricing?')

  /** Loads the page, and checks that the cookie's renewal is apart from it. */
  async function visit() {
    const [renewal, , document] = await Promise.all([
      page.waitForResponse('**/usher-cookie'),
      page.waitForResponse((r) => r.url().includes('/v1/batch') && r.request().postData()!.includes('"Pricing"')),
      page.goto(`${site}/pricing`),
    ])
    const { value } = (await context.cookies()).find(({ name }) => name === 'usher_visitor')!
    expect(await renewal.allHeaders()).toMatchObject({
      'set-cookie': `usher_visitor=${value}; Max-Age=31536000; Path=/; SameSite=Lax`,
      'cache-control': 'no-store',
    })
    expect(await document!.headerValue('Set-Cookie')).toBeNull()
    return value
  }

  const visitor = await visit()
  await expect(page.getByRole('heading')).toHaveText('Pricing')
  await expect(banner).toBeHidden()
  expect(await visit()).toBe(visitor)
  await expect(banner).toBeVisible()
  await expect.poll(async () => (await context.request.get(`${site}/pricing`)).text()).toContain('Welcome back')

  await context.addCookies([{ name: 'session', value: 'ann', url: site }])
  const stream = page.waitForResponse(/me\/stream/)
  await page.reload()
  const token = new URL((await stream).url()).searchParams.get('token')!
  expect(JSON.parse(Buffer.from(token.split('.')[1]!, 'base64url').toString()).sub).toBe('ann')
  await expect(banner).toBeVisible()
  expect(errors).toEqual([])
})

test('the app gives no cookie to a visitor without one', async ({ request }) => {
  const response = await request.post(`${site}/usher-cookie`)
  expect([response.status(), response.headers()['set-cookie']]).toEqual([204, undefined])
})
