import { expect, type Page, test } from '@playwright/test'
import { publish } from './node'
import { Program } from './program'

// Not tests: `make pictures` draws what the documentation shows.

const to = process.env.PICTURES!
test.use({ deviceScaleFactor: 2, locale: 'en-GB' })

const unusable: [string, string][] = [
  ['u_5', '{"type": "track", "event": "Order Completed", "userId": "u_5", "timestamp": "yesterday"}'],
  ['u_7', '{"type": "trakc", "event": "Product Viewed", "userId": "u_7"}'],
  ['u_9', '{"type": "track", "event": "Order Completed"}'],
  ['u_9', 'oops'],
]

async function draw(page: Page, name: string) {
  await page.screenshot({ path: `${to}/${name}-light.png` })
}

test('the console', async ({ page }) => {
  test.slow()
  const demo = new Program('demo', '--plain', '--for', '10m')
  const nats = await demo.line(/ NATS at (\S+),/)
  const address = await demo.line(/\bconsole\b.*: (http\S+)$/i)
  await page.setViewportSize({ width: 1440, height: 810 })
  await page.goto(address)
  await expect(page.locator('th.curve')).toHaveText(/^Last [1-9] min/, { timeout: 120_000 })
  await draw(page, 'console-now')
  await page.setViewportSize({ width: 1440, height: 1180 })
  await page.goto(address + '#/edit/high-intent-free-plan')
  await page.getByRole('button', { name: '3 times or more', exact: true }).click()
  await page.getByRole('button', { name: 'Decrease' }).click()
  await expect(page.getByText('all users evaluated')).toBeVisible()
  await expect(page.getByRole('region', { name: 'Backtest' }).getByRole('img')).toBeVisible()
  await expect(page.getByRole('region', { name: 'Backtest' })).not.toContainText('estimated')
  await draw(page, 'console-audience')
  await page.setViewportSize({ width: 1440, height: 900 })
  await page.keyboard.press('Escape')
  await page.getByRole('button', { name: 'Discard' }).click()
  await page.getByRole('region', { name: 'Members' }).getByRole('link').first().click()
  await expect(page.getByText(/^In High intent, free plan since/)).toBeVisible()
  await expect(page.getByRole('region', { name: 'Explanation' })).toContainText('Pricing')
  await expect(page.getByText('Reading the log')).toBeHidden()
  await draw(page, 'console-person')
  await page.goto(address + '#/audiences/cart-reminder-simulated')
  await expect(page.getByRole('row', { name: /^Converted/ }).getByRole('cell')).toHaveText(/^[1-9]/)
  await expect(page.locator('[aria-busy=true]')).toHaveCount(0)
  await draw(page, 'console-campaign')
  await page.goto(address + '#/destinations/cart-reminder-simulated')
  await expect(page.getByRole('region', { name: 'Recent deliveries' })).toBeVisible()
  await expect(page.locator('[aria-busy=true]')).toHaveCount(0)
  await draw(page, 'console-destination')
  await page.goto(address + '#/installation')
  await expect(page.getByText('3 nodes serve all 6 partitions')).toBeVisible()
  await expect(page.getByRole('row', { name: /^node-3/ }).getByRole('cell').nth(1)).not.toHaveText('0')
  await expect(async () => {
    await page.getByRole('button', { name: 'Check again' }).click()
    await expect(page.getByRole('button', { name: 'Check again' })).toBeEnabled()
    await expect(page.getByText('0 errors, 0 warnings')).toBeVisible({ timeout: 3000 })
    await expect(page.getByText(/^all 6 partitions are owned, by .*node-3/)).toBeVisible({ timeout: 3000 })
  }).toPass()
  await expect(page.getByText(/^no message.* since the nodes joined/)).toBeVisible()
  await draw(page, 'console-installation')
  for (const [key, body] of unusable) await publish(nats, 'events.' + key, body)
  await page.goto(address + '#/events')
  await expect(page.getByRole('heading', { name: 'Rejected events' })).toBeVisible()
  await expect(page.getByRole('region', { name: 'Event catalog' })).toContainText('Order Completed')
  await draw(page, 'console-events')
  await demo.stop()
})

test('the shop', async ({ page }) => {
  const demo = new Program('demo', '--plain')
  await page.goto(await demo.line(/\bshop\b.*: (http\S+)$/i))
  await expect(page.getByText('You opened Home')).toBeVisible()
  const shop = (name: string | RegExp) => page.getByRole('button', { name, exact: typeof name === 'string' }).click()
  await shop(/Fjord 14/)
  await shop('Pricing')
  await shop('Laptops')
  await shop(/Heath 16/)
  await shop('Pricing')
  await shop('Laptops')
  await shop('Pricing')
  await expect(page.locator('.gift')).toBeVisible()
  await draw(page, 'shop-pricing')
  await shop(/Heath 16/)
  await shop('Add to cart')
  await shop('Pricing')
  await shop(/^Stop node/)
  await expect(page.getByText(/Your actor continued/)).toBeVisible()
  await draw(page, 'shop-cluster')
  await demo.stop()
})
