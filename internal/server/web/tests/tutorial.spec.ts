import { expect, type Page, test } from '@playwright/test'
import { execFile } from 'node:child_process'
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { Node } from './node'
import { Program } from './program'
import * as operate from './steps/operate'

/** The code blocks of a page of the docs, in one language. */
function blocks(page: string, language: string): string[] {
  const text = readFileSync(`../../../docs/${page}`, 'utf8')
  return [...text.matchAll(new RegExp('```' + language + '\n([^]*?)```', 'g'))].map((found) => found[1]!)
}

/** Saves the tutorial's picture under `make pictures`. */
async function draw(page: Page, name: string, height = 720) {
  if (process.env.PICTURES)
    await page.screenshot({
      path: `${process.env.PICTURES}/tutorial-${name}.png`,
      clip: { x: 0, y: 0, width: 1280, height },
    })
}

let receiver: Program
test.afterEach(() => receiver?.stop())
test.use({ viewport: { width: 1280, height: 720 }, locale: 'en-GB' })

test('docs/tutorial.md, from a site to a lift report', async ({ page, context }) => {
  test.slow()
  const commands = blocks('tutorial.md', 'sh').flatMap((block) => block.trim().split('\n'))
  const [serve, createKey, applyCart, applyReminder, receive, applyHoldout] = commands
  const [cart, reminder, holdout] = blocks('tutorial.md', 'yaml')
  expect(commands).toHaveLength(6)

  // The documented ports are replaced by free ones, so the receiver starts first.
  receiver = new Program(...receive!.replace(':9000', ':0').split(' ').slice(1))
  const ports = new Map([['127.0.0.1:9000', await receiver.line(/receiving on http:\/\/(\S+)/)]])
  const local = (text: string) => [...ports].reduce((text, [from, to]) => text.replaceAll(from, to), text)
  await using node = await new Node().start(...local(serve!).replace(':8080', ':0').split(' ').slice(2))
  ports.set('127.0.0.1:8080', await node.program.line(/^ +events +http:\/\/(\S+)/))
  ports.set('http://127.0.0.1:8081', node.console.replace(/\/$/, ''))
  const env = { ...process.env, USHER_NATS: node.nats, PATH: `${dirname(process.env.USHER!)}:${process.env.PATH}` }
  const shell = async (script: string) =>
    (await promisify(execFile)('bash', ['-ec', local(script)], { cwd: node.data, env })).stdout.trim()
  const file = (name: string) => join(node.data, name)
  await page.goto(node.console)
  await expect(page.getByText('Get started').first()).toBeVisible()
  await draw(page, 'start')

  ports.set('KEY', await shell(createKey!))
  writeFileSync(file('shop.html'), local(blocks('tutorial.md', 'html')[0]!))
  await context.route('https://cdn.jsdelivr.net/npm/**', (route) =>
    route.fulfill({
      path: new URL(route.request().url()).pathname.replace(/^\/npm\/(.*)@[\d.]+\//, 'node_modules/$1/'),
    }),
  )
  const shop = await context.newPage()
  await shop.setViewportSize({ width: 480, height: 160 })
  await shop.goto('file://' + file('shop.html'))
  const select = (name: string) =>
    Promise.all([
      shop.waitForResponse((response) => response.url().includes('/v1/b') && response.ok()),
      shop.getByRole('button', { name }).click(),
    ])
  await select('Add to cart')
  await select('Order')
  await operate.openView(page, 'Events')
  await expect(page.getByRole('region', { name: 'Event catalog' })).toContainText('Order Completed')
  await draw(page, 'events')

  writeFileSync(file('cart.yaml'), cart!)
  await shell(applyCart!)
  await operate.openView(page, 'Audiences')
  await page.getByRole('link', { name: 'Open cart' }).first().click()
  await expect(page.getByRole('region', { name: 'Members' })).toBeVisible()
  await expect(page.getByRole('region', { name: 'Rule' })).toContainText('Product Added')
  await expect(page.getByRole('region', { name: 'Show it on your site' })).toBeVisible()
  await expect(page.locator('[aria-busy=true]')).toHaveCount(0)
  await draw(page, 'audience')

  const banner = shop.getByText('delivery is free')
  await select('Add to cart')
  await expect(banner).toBeVisible()
  await draw(shop, 'banner')
  await select('Order')
  await expect(banner).toBeHidden()

  writeFileSync(file('reminder.yaml'), local(reminder!))
  await shell(applyReminder!)
  await select('Add to cart')
  await receiver.line(/\{"text":"Still thinking about the Kettle\?"\}/)
  await operate.openView(page, 'Destinations')
  await expect(page.getByRole('row', { name: /^reminder/ }).getByRole('cell', { name: '1', exact: true })).toBeVisible()
  await draw(page, 'destination', 220)

  appendFileSync(file('cart.yaml'), holdout!)
  await shell(applyHoldout!)
  await shell(blocks('tutorial.md', 'bash')[0]!)
  await expect
    .poll(async () => JSON.parse(await shell('usher lift open-cart --json')), { timeout: 180_000, intervals: [2000] })
    .toMatchObject({ verdict: 'higher' })
  await operate.search(page, 'open-cart')
  await page.getByRole('link', { name: 'Lift report' }).click()
  await expect(page.getByRole('region', { name: /^Difference in conversion rate/ })).toHaveClass(/higher/)
  await draw(page, 'lift')
})
