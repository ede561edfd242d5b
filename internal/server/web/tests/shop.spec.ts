import { expect, type Page, test } from '@playwright/test'
import axe from 'axe-core'
import { Program } from './program'

let demo: Program
let address: string

test.beforeAll(async () => {
  demo = new Program('demo', '--plain')
  address = await demo.line(/\bshop\b.*: (http\S+)$/i)
})

test.afterAll(() => demo.stop())

async function enter(page: Page) {
  const wrong: string[] = []
  page.on('pageerror', (error) => wrong.push(error.message))
  page.on('console', (message) => message.type() === 'error' && wrong.push(message.text()))
  await page.goto(address)
  await expect(page.getByText('You opened Home')).toBeVisible()
  return wrong
}

const shop = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: typeof name === 'string' }).click()
const audience = (page: Page, key: string) => page.locator(`[data-audience=${key}]`)

test('the shop works on a machine without a network', async ({ page }) => {
  await page.addInitScript(() => Object.defineProperty(Navigator.prototype, 'onLine', { get: () => false }))
  await enter(page)
  await shop(page, 'Laptops')
  await shop(page, /Fjord 14/)
  await shop(page, 'Add to cart')
  await expect(audience(page, 'unpaid-cart')).toHaveClass(/member/)
})

test('the page reacts to clicks alone, and to silence', async ({ page }) => {
  const wrong = await enter(page)
  await expect(page.getByText('Still comparing plans?')).toBeHidden()
  for (const _ of [1, 2, 3]) {
    await shop(page, 'Laptops')
    await shop(page, /Fjord 14/) // again and again
    await shop(page, 'Pricing')
  }
  await expect(page.getByText('Still comparing plans?')).toBeVisible()
  await expect(audience(page, 'high-intent-free-plan')).toContainText('exits in')
  await expect(page.locator('[data-try=pricing]')).toHaveClass(/done/)

  await shop(page, 'Laptops')
  await shop(page, /Fjord 14/)
  await shop(page, 'Add to cart')
  await expect(audience(page, 'unpaid-cart')).toHaveClass(/member/)
  await shop(page, 'Go to checkout')
  await expect(page.getByText('Need help?')).toBeHidden()
  await expect(page.getByText('Need help?')).toBeVisible() // no click brings it about
  await expect(page.getByText('triggered by a timer')).toBeVisible()
  const reminder = page.getByRole('region', { name: 'Your inbox' }).getByRole('listitem')
  await expect(reminder).toHaveText([/Still thinking about Fjord 14\?\s*Fjord 14\s*€1,319.99/])
  await expect(page.locator('[data-try=reminder]')).toHaveClass(/done/)
  await page.screenshot({ path: test.info().outputPath('reminder.png') })

  await shop(page, /^Pay €/)
  await expect(page.locator('[data-try=paid]')).toHaveClass(/done/)
  await expect(page.locator('.member')).toHaveCount(0)
  await expect(page.locator('.gift')).toHaveCount(0)

  const [tab] = await Promise.all([page.context().waitForEvent('page'), page.getByRole('link', { name: 'console ›' }).click()])
  await expect(tab.getByRole('region', { name: 'Events' })).toContainText('Order Completed')
  expect(wrong).toEqual([])
})

test('recommendations follow the last product and the stock, also after a reload', async ({ page }) => {
  const wrong = await enter(page)
  const recommended = page.getByRole('region', { name: 'Recommended for you' }).getByRole('button')
  await expect(recommended).toHaveCount(0)
  await shop(page, /Fjord 14/)
  await expect(recommended).toHaveText([/Dune 13\s*€1,199.99/, /Heath 16/, /Hush 2/])
  await shop(page, 'Headphones')
  await shop(page, /Murmur/)
  await expect(recommended).toHaveText([/Hush 2/, /Boom/, /Reading the tides/])

  // The page's next poll is over 20 s away, so only a pushed update is in time.
  await shop(page, 'Sell out Boom')
  await expect(page.getByRole('button', { name: 'Restock Boom' })).toBeEnabled()
  await expect(recommended).toHaveText([/Hush 2/, /Reading the tides/], { timeout: 10_000 })
  await page.screenshot({ path: test.info().outputPath('recommendations.png'), fullPage: true })
  await shop(page, 'Restock Boom')
  await expect(recommended).toHaveText([/Hush 2/, /Boom/, /Reading the tides/])
  await page.reload()
  await expect(recommended).toHaveText([/Hush 2/, /Boom/, /Reading the tides/])
  expect(wrong).toEqual([])
})

test('it can be used by everybody, in each light and on a phone', async ({ page }) => {
  await enter(page)
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' })
    for (const width of [1440, 390]) {
      await page.setViewportSize({ width, height: 900 })
      for (const name of ['Laptops', /Fjord 14/, 'Pricing']) {
        await shop(page, name)
        await page.evaluate(axe.source)
        const found = await page.evaluate(() => (window as unknown as { axe: typeof axe }).axe.run())
        expect(found.violations.map((v) => `${v.id}: ${v.nodes.map((n) => n.target).join(', ')}`)).toEqual([])
        expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(width)
      }
    }
  }
})

// Last, so that the simulated visitors have had time to decide.
test('the lift report of the simulated visitors says that it is simulated', async ({ page }) => {
  await enter(page)
  const [tab] = await Promise.all([page.context().waitForEvent('page'), page.getByRole('link', { name: /lift report/ }).click()])
  await page.close()
  await expect(tab.getByRole('heading', { level: 1 })).toContainText('simulated visitors')
  await expect(async () => {
    await tab.getByRole('button', { name: 'Refresh' }).click()
    await expect(tab.getByRole('region', { name: /^Difference in conversion rate/ })).toHaveClass(/higher/, { timeout: 2000 })
  }).toPass()
  await tab.screenshot({ path: test.info().outputPath('lift.png') })
})
