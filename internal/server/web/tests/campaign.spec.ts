import { expect, type Page, test } from '@playwright/test'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { accessible } from './accessible'
import { Node } from './node'
import { Program } from './program'
import * as build from './steps/builder'
import * as operate from './steps/operate'

const users = Array.from({ length: 200 }, (_, i) => `u_${i}`)
const price = 40
// One user in ten orders anyway, and every second one after a reminder.
const ordersAnyway = (user: string) => user.endsWith('0')
const ordersIfReminded = (user: string) => /[02468]$/.test(user)

/** Takes a screenshot and runs axe in light, dark and narrow. */
async function inspect(page: Page, name: string) {
  const looks = [
    ['dark', 1440],
    ['light', 390],
    ['light', 1440],
  ] as const
  for (const [colorScheme, width] of looks) {
    await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' })
    await page.setViewportSize({ width, height: 900 })
    await accessible(page)
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(width)
    await page.screenshot({ path: test.info().outputPath(`${name}-${colorScheme}-${width}.png`), fullPage: true })
  }
}

test('from an empty installation to a lift report, on two nodes', async ({ page }) => {
  const reminded = new Map<string, number>() // the cart's total, by user
  await using mailer = createServer((request, response) => {
    void json(request).then((body) => {
      const { to, cart } = body as { to: string; cart?: number }
      if (cart) reminded.set(to, cart) // exits carry nothing
      response.end()
    })
  })
  await once(mailer.listen(0, '127.0.0.1'), 'listening')
  const mailerHost = `127.0.0.1:${(mailer.address() as AddressInfo).port}`

  const allow = ['--destination-allow-private', mailerHost]
  await using first = await new Node().start('--gateway', '127.0.0.1:0', ...allow)
  const gateway = await first.program.line(/^ +events +(\S+)/)
  const second = new Program('serve', '--nats', first.nats, '--http', '127.0.0.1:0', ...allow)
  await using running = { program: second, [Symbol.asyncDispose]: () => second.stop() }
  const secondConsole = await running.program.line(/^ +console +(\S+)/)
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))

  // First run: a write key, the snippet on a site, and its first events.
  await build.createAdmin(page, await first.program.line(/^ +setup +(\S+)/))
  const writeKey = await build.createWriteKey(page)
  const site = await build.visitSite(page, await build.copySnippet(page), '/checkout')
  await build.awaitFirstEvent(page, 'page /checkout')
  await site.close()
  async function track(event: string, who: string[], timestamp = new Date()) {
    const batch = who.map((userId) => ({ type: 'track', event, userId, timestamp, properties: { total: price } }))
    const response = await page.request.post(`${gateway}/v1/batch`, { data: { writeKey, batch } })
    expect(response.status()).toBe(200)
  }
  await track('Checkout Started', ['earlier-buyer'])
  await track('Order Completed', ['earlier-buyer'])

  // The campaign: an audience with a holdout and a goal, and a destination.
  await build.newAudience(page, 'Checkout reminder')
  await build.click(page, 'performed an event', 'Checkout Started')
  await build.option(page, 'performed Checkout Started', 'Count since an event', 'Order Completed')
  await build.carry(page, 'cart', 'the last value of a property', 'Checkout Started', 'total')
  await build.setHoldout(page, 50)
  await build.setGoal(page, 'Order Completed', { within: '5 seconds', sum: 'total' })
  await build.applyDraft(page)
  await page.getByRole('link', { name: 'Lift report' }).click()
  await expect(page.getByRole('region', { name: 'Result' })).toContainText(/too early to tell/i)
  const fields = { to: 'User ID', cart: 'Carried: cart' }
  await operate.addDestination(page, {
    name: 'mail',
    audience: 'checkout-reminder',
    url: `http://${mailerHost}/`,
    fields,
  })

  // Each order is dated just after the checkouts, so it is in the goal window however slow this machine is.
  await track('Checkout Started', users)
  const orderedAt = new Date(Date.now() + 1)
  const ordered = new Set(users.filter(ordersAnyway))
  await track('Order Completed', [...ordered], orderedAt)
  const cells = (name: string) =>
    page
      .getByRole('row')
      .filter({ has: page.getByRole('rowheader', { name, exact: true }) })
      .getByRole('cell')

  // The second node accepts the sign-in, and shows what was set up on the first.
  await page.goto(secondConsole)
  await operate.openView(page, 'Cluster')
  await expect(page.getByText(/all 2 partitions are owned, by .+, .+/)).toBeVisible()
  await operate.search(page, 'checkout-reminder')
  await page.getByRole('link', { name: 'Lift report' }).click()
  let groups: string[][] = [] // who got a reminder, and who did not
  const buyers = () => groups.map((group) => group.filter((user) => ordered.has(user)).length)
  await expect(async () => {
    groups = [users.filter((user) => reminded.has(user)), users.filter((user) => !reminded.has(user))]
    const persuaded = groups[0]!.filter((user) => ordersIfReminded(user) && !ordered.has(user))
    if (persuaded.length) await track('Order Completed', persuaded, orderedAt)
    for (const user of persuaded) ordered.add(user)
    await page.getByRole('button', { name: 'Refresh' }).click()
    expect(await cells('Goal window closed').allInnerTexts()).toEqual(groups.map((group) => String(group.length)))
    expect(await cells('Converted').allInnerTexts()).toEqual(buyers().map(String))
  }).toPass()
  const [treated, heldOut] = groups as [string[], string[]]
  const [treatedBuyers, heldOutBuyers] = buyers() as [number, number]
  await expect(cells('Revenue (total)')).toHaveText(buyers().map((n) => `${(n * price).toLocaleString('en')}.00`))
  const difference = page.getByRole('region', { name: /^Difference in conversion rate/ })
  await expect(difference).toHaveClass(/higher/)
  const points = 100 * (treatedBuyers / treated.length - heldOutBuyers / heldOut.length)
  expect(Math.abs(Number(await difference.locator('b').innerText()) - points)).toBeLessThan(0.051)
  await inspect(page, 'lift')

  // Held-out users are in no export, total or delivery.
  const members = (await operate.exportMembers(page, 'checkout-reminder')).slice(1).map((line) => line.split(',')[0])
  expect(members.sort()).toEqual(treated.filter((user) => !ordered.has(user)).sort())
  const history = page.getByRole('region', { name: 'Size history' })
  await history.getByRole('button', { name: '90 days' }).click()
  await expect(history).toContainText(new RegExp(`by day.*\\s${treated.length} entered, ${treatedBuyers} exited`, 's'))
  await inspect(page, 'history')
  expect(reminded).toEqual(new Map(treated.map((user) => [user, price])))
  expect(errors).toEqual([])
})
