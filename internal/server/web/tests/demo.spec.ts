import { expect, type Locator, type Page, test } from '@playwright/test'
import { accessible } from './accessible'
import { Program } from './program'
import * as operate from './steps/operate'

const { button, field, link } = operate
const region = (page: Page, name: string) => page.getByRole('region', { name, exact: true })

let demo: Program

test.beforeEach(async ({ page }) => {
  demo = new Program('demo', '--plain')
  await page.goto(await demo.line(/^shop: (\S+)$/))
  await expect(page.getByText('You opened Home')).toBeVisible()
})

test.afterEach(() => demo.stop())

async function follow(page: Page, target: Locator) {
  const [tab] = await Promise.all([page.context().waitForEvent('page'), target.click()])
  return tab
}

/** Stops the node of the visitor's actor, and returns its name and process ID. */
async function stopHolder(page: Page) {
  const holder = region(page, 'Your actor').locator('li.holder')
  await expect(holder).toHaveCount(1)
  const [, name, pid] = /(node-\d+)\s+pid (\d+)/.exec(await holder.innerText())!
  await button(page, `Stop ${name}`).click()
  return { name: name!, pid: Number(pid) }
}

function isRunning(pid: number) {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

test("a count, a cart and a banner survive their visitor's node", async ({ page }) => {
  const actor = region(page, 'Your actor')
  const banner = page.getByText('Still comparing plans?')
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  const cluster = await follow(page, link(page, 'cluster page ›'))
  await expect(cluster.getByRole('heading', { level: 1 })).toHaveText('3 nodes serve all 6 partitions')
  await page.bringToFront()

  await page.getByRole('button', { name: /Fjord 14/ }).click()
  await button(page, 'Add to cart').click()
  await expect(button(page, 'Cart (1)')).toBeVisible()
  await button(page, 'Add to cart').click()
  await button(page, 'Pricing').click()
  await expect(actor).toContainText('2 cart items and 1 Pricing view.')

  // The second view follows the kill without waiting for the failover.
  const first = await stopHolder(page)
  await button(page, 'Pricing').click()
  await page.screenshot({ path: test.info().outputPath('killed.png') })
  await expect(actor.getByRole('status')).toHaveText(
    new RegExp(`^${first.name} was killed. Your actor continued on node-\\d after \\d+\\.\\d\\ss.$`),
  )
  expect(isRunning(first.pid)).toBe(false)
  await expect(actor).toContainText('2 cart items and 2 Pricing views.')
  await expect(actor).not.toContainText(`Runs on ${first.name}`)
  await expect(banner).toBeHidden()
  await button(page, 'Pricing').click()
  await expect(banner).toBeVisible()

  await expect(cluster.getByRole('heading', { level: 1 })).toHaveText('2 nodes serve all 6 partitions')
  const moves = region(cluster, 'Rebalances and failovers').getByRole('listitem')
  await expect(moves.filter({ hasText: `${first.name} →` }).filter({ hasText: 'failover' })).not.toHaveCount(0)
  await cluster.screenshot({ path: test.info().outputPath('cluster.png') })

  // Now as a member. With one node left, the page cannot stop it.
  const second = await stopHolder(page)
  await expect(actor.getByRole('status')).toContainText(`${second.name} was killed`)
  await stopHolder(page)
  await expect(actor.getByRole('status')).toContainText('is the last node')
  await button(page, 'Add a node').click()
  await expect(actor.getByRole('status')).toContainText('node-4 joined')
  await expect(actor.getByRole('listitem')).toHaveCount(2)
  await button(page, 'Pricing').click()
  await expect(actor).toContainText('2 cart items and 4 Pricing views.')
  await expect(banner).toBeVisible()
  await accessible(page)
  await page.screenshot({ path: test.info().outputPath('continued.png') })

  // Activity lists each transition below the event that caused it, newest first.
  const views = page.locator('.feed > li').filter({ hasText: 'You viewed Pricing' })
  const entries = await views.evaluateAll((all) => all.map((view) => view.querySelectorAll('.change').length))
  expect(entries).toEqual([0, 1, 0, 0])
  await expect(page.locator('.change').filter({ hasText: 'High intent' })).toHaveCount(1)

  // A new page knows only what the actor tells it.
  await page.reload()
  await expect(button(page, 'Cart (2)')).toBeVisible()
  await expect(actor).toContainText('4 Pricing views')
  await expect(banner).toBeVisible()
  await expect(cluster.getByRole('heading', { level: 1 })).toHaveText('2 nodes serve all 6 partitions')
  await button(cluster, 'Check again').click()
  await expect(cluster.getByText(/^no message.* since the nodes joined/)).toBeVisible()
  expect(errors).toEqual([])
})

test('a checkout during a failover has the whole cart, and the page notices the end of the demo', async ({ page }) => {
  await page.getByRole('button', { name: /Fjord 14/ }).click()
  await button(page, 'Add to cart').click()
  await expect(region(page, 'Your actor')).toContainText('1 cart item')
  await button(page, 'Books').click()
  await page.getByRole('button', { name: /Knots/ }).click()
  await stopHolder(page)
  await expect(region(page, 'Your actor').getByRole('status')).not.toBeEmpty()
  await button(page, 'Add to cart').click()
  await button(page, 'Go to checkout').click()
  await expect(region(page, 'Your inbox')).toContainText('Still thinking about Fjord 14 and Knots for everyone?')
  await demo.stop()
  await expect(page.getByText('The demo has ended.')).toBeVisible()
})

test('a campaign that is launched in the console reaches the inbox, across a failover', async ({ page }) => {
  const inbox = region(page, 'Your inbox').getByRole('listitem')
  const tab = await follow(page, link(page, 'console ›'))
  await operate.openView(tab, 'Campaigns')
  await link(tab, 'Launch a campaign').click()
  await field(tab, 'Start from').selectOption('unpaid-cart')
  await field(tab, 'Name').fill('Come back')
  await button(tab, 'Send a test').click()
  await button(tab, 'Send test').click()
  await expect(tab.getByRole('dialog').getByRole('status')).toContainText('Delivered')
  await button(tab, 'Close').click()
  await expect(inbox).toHaveText(['Test: Come back'])

  // node-1 serves the console. The open form must work on its successor.
  const pid = Number(/node-1\s+pid (\d+)/.exec(await region(page, 'Your actor').getByRole('list').innerText())![1])
  process.kill(pid, 'SIGKILL')
  await expect(region(page, 'Your actor').getByRole('listitem')).toHaveCount(2)
  await button(tab, 'Launch').click()
  await button(tab, 'Launch anyway').click()
  await expect(tab.getByTestId('state')).toHaveText('Running')

  await page.getByRole('button', { name: /Fjord 14/ }).click()
  await button(page, 'Add to cart').click()
  await expect(inbox).toHaveText(['Come back', 'Test: Come back'])
})
