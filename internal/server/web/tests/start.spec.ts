import { expect, test } from '@playwright/test'
import { parse } from 'yaml'
import { fill, guess, placeholders } from '../src/console/rule/recipes'
import { snippets } from '../src/console/start/snippets'
import { accessible } from './accessible'
import { Node } from './node'
import * as steps from './steps/builder'

test('from an empty installation to a first member', async ({ page }) => {
  await using node = await new Node().start()
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  await page.goto(node.console)
  await page.getByRole('link', { name: 'Get started' }).click()
  await page.getByLabel('Setup code').fill('guessed')
  await page.getByLabel('Account name').fill('eve')
  await page.getByLabel('Password').fill(steps.password)
  await page.getByRole('button', { name: 'Create account' }).click()
  await expect(page.getByRole('alert')).toContainText('invalid setup code')
  await accessible(page)

  await steps.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  expect(page.url()).not.toContain('code=')
  const key = await steps.createWriteKey(page)
  const snippet = await steps.copySnippet(page)
  expect(snippet).toContain(key)
  await expect(page.getByText('Waiting for the first event.')).toBeVisible()

  const site = await steps.visitSite(page, snippet, '/shoes')
  await steps.awaitFirstEvent(page, 'page /shoes')
  await site.evaluate(`analytics.track('add_to_cart', { price: 45 }); analytics.track('Paid'); undefined`)
  await expect(page.getByRole('button', { name: 'Close to free shipping' })).toContainText('Needs Order Completed')
  await site.evaluate(`analytics.track('Product Viewed', { product_id: 'a' }); undefined`)
  await expect(page.getByRole('button', { name: 'Category interest' })).toContainText('Needs category in Product')
  await accessible(page)
  await steps.pickRecipe(page, 'Close to free shipping', { 'Order Completed': 'Paid' })
  await expect(page.getByRole('region', { name: 'Definition' })).toContainText(/add_to_cart .* since the last Paid/)
  await steps.applyDraft(page)

  // The visitor enters, and the page learns of it only after the switch.
  const members = page.getByRole('region', { name: 'Members' }).getByRole('link', { name: /^[\da-f-]{36}$/ })
  await site.evaluate(`analytics.track('add_to_cart', { price: 42 }); undefined`)
  await expect(members).toHaveCount(1)
  const pageKnows = () => site.evaluate(`usher.has('nearly-free-shipping')`)
  expect(await pageKnows()).toBe(false)
  await steps.edit(page)
  await page.getByRole('switch', { name: 'Visible to browsers' }).check()
  await page.getByRole('button', { name: /^Apply as version 2/ }).click()
  await expect(page.getByText('Version 2 is active.')).toBeVisible()
  await site.reload()
  await expect.poll(pageKnows).toBe(true)
  expect(errors).toEqual([])
})

test('a recipe gets the names of the site', () => {
  const recipe = `audience: a
when:
  all:
    - {event: Order Completed, where: {event: Pricing}, since: [Product Added, Other]}
    - {event: Order Completed, count: 0, within: {this: day, tz: {trait: zone}}}
    - {page: Pricing}
`
  expect(placeholders(recipe).map((p) => p.name)).toEqual(['Order Completed', 'Product Added', 'Other', 'Pricing'])
  const seen = ['purchase_refunded', 'purchase', 'product_added', '/pricing']
  expect(parse(fill(recipe, (p) => guess(p, seen)))).toEqual({
    audience: 'a',
    public: false,
    when: {
      all: [
        { event: 'purchase', where: { event: 'Pricing' }, since: ['product_added', 'Other'] },
        { event: 'purchase', count: 0, within: { this: 'day', tz: { trait: 'zone' } } },
        { page: '/pricing' },
      ],
    },
  })
})

test('no snippet has markup or shell syntax from its fields', () => {
  expect(snippets('https://shop.example/usher/', 'public_A')[0]!.code).toContain('"https://shop.example/usher"')
  for (const url of ['', 'shop.example', 'https://a/"><b>', "https://a/'$(b)"]) expect(snippets(url, 'k')).toEqual([])
  expect(snippets('https://a', 'k; b')).toEqual([])
})
