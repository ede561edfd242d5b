import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from '@playwright/test'
import { Program } from './program'

const text = readFileSync('../../../docs/browser.md', 'utf8')

/** The first block of docs/browser.md in a language. */
function block(language: string): string {
  const found = new RegExp('```' + language + '\n([^]*?)```').exec(text)
  if (!found) throw new Error(`docs/browser.md has no ${language}`)
  return found[1]!
}

const folder = mkdtempSync(join(tmpdir(), 'usher-browser-'))
let node: Program

test.afterAll(async () => {
  await node?.stop()
  rmSync(folder, { recursive: true })
})

test('docs/browser.md: from a script tag to a banner', async ({ page }) => {
  node = new Program('serve', '--data', join(folder, 'data'), '--listen', '127.0.0.1:0', '--http', '', '--gateway', '127.0.0.1:0')
  const nats = await node.line(/^ +NATS +(\S+)/)
  const gateway = await node.line(/^ +events +(\S+)/)
  const usher = (...args: string[]) => execFileSync(process.env.USHER!, [...args, '--nats', nats], { encoding: 'utf8' })
  const audience = join(folder, 'hesitating.yaml')
  writeFileSync(audience, block('yaml'))
  usher('apply', audience)
  const key = usher('keys', 'create', 'shop', '--public').trim()

  const html = block('html').replaceAll('KEY', key).replaceAll('http://127.0.0.1:8080', gateway)
  const file = join(folder, 'page.html')
  writeFileSync(file, html)
  await page.route('https://cdn.jsdelivr.net/npm/**', (route) => {
    const path = new URL(route.request().url()).pathname.replace(/^\/npm\/(.*)@[\d.]+\//, 'node_modules/$1/')
    return route.fulfill({ path })
  })
  const stored = () => page.waitForResponse((answer) => answer.url().includes('/v1/b') && answer.ok())
  const offer = page.getByText('Questions about pricing?')
  await Promise.all([stored(), page.goto('file://' + file)])
  await expect(offer).toBeHidden()
  await page.reload()
  await expect(offer).toBeVisible()
  await page.evaluate(() => (window as unknown as { analytics: { track(event: string): void } }).analytics.track('Order Completed'))
  await expect(offer).toBeHidden()
  await Promise.all([stored(), page.reload()]) // the third look, and the first since the order
  await expect(offer).toBeHidden()
})
