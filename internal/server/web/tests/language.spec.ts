import { expect, test } from '@playwright/test'
import { parse } from 'yaml'
import { Node } from './node'

/** Conditions that the builder has no controls for, each with the words that it shows. */
const conditions: [unknown, string][] = [
  [
    { event: 'Paid', where: { cards: { some: { type: 'credit', due: { within_next: '7d' } }, count: 2 } } },
    'has 2 or more rows (where type is credit and due is within the next 7 days)',
  ],
  [
    { trait: 'born', yearly: true, within_last: '1d', tz: { trait: 'zone' } },
    'has an anniversary within the last 1 day (the time zone in the trait zone, or else UTC)',
  ],
  [{ event: 'Added', where: { items: { some: { sku: 'hat' } } } }, 'items has a row (where sku is hat)'],
]

test('the builder shows rows, anniversaries and calendar windows, and keeps them', async ({ page }) => {
  await using node = await new Node().start()
  const today = { event: 'Viewed', within: { this: 'day', tz: 'Asia/Tokyo' } }
  const all = (price: number) => [...conditions.map(([c]) => c), { ...today, where: { price: { gte: price } } }]
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  await page.goto(node.console + '#/edit')
  await page.locator('.cm-content').press('ControlOrMeta+a')
  await page.keyboard.insertText(`audience: a\nwhen: ${JSON.stringify({ all: all(1) })}`)

  for (const [, words] of conditions) {
    await page.locator('[data-slot]', { hasText: words }).click()
    await expect(page.getByText('Edit this comparison in the YAML.')).toBeVisible()
    await page.getByRole('button', { name: 'Done' }).click()
  }
  await expect(page.locator('[data-slot]', { hasText: 'in this calendar day in Asia/Tokyo' })).toBeVisible()

  await page.locator('[data-slot="when.all.3 where.price"]').click()
  await page.locator('input[aria-label=Value]').fill('25')
  const text = async () => (await page.locator('.cm-line').allTextContents()).join('\n')
  await expect.poll(async () => parse(await text()).when.all).toEqual(all(25))
  node.apply(await text())
  expect(errors).toEqual([])
})
