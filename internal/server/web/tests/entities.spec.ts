import { expect, type Page, test } from '@playwright/test'
import { parse } from 'yaml'
import { inWords, pathOf } from '../src/console/rule/findings'
import { fieldsOf, placeholders } from '../src/console/rule/recipes'
import { inspector } from './accessible'
import { Node } from './node'
import { Program } from './program'
import { click, newAudience, option, pick, setDuration } from './steps/builder'

const definition = (page: Page) => page.getByRole('region', { name: 'Definition' })
const preview = (page: Page) => page.getByRole('region', { name: 'Impact preview' })
const drafted = async (page: Page) => parse((await page.locator('.cm-line').allTextContents()).join('\n'))
const stored = async (page: Page, node: Node, key: string) =>
  parse((await (await page.request.get(`${node.console}v1/definitions/${key}`)).json()).text ?? '')

test('an entity, its audience and a cap are created by clicks', async ({ page }) => {
  await using node = await new Node().start()
  const inspect = inspector(page)
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  const work = (user: string) => node.run('publish', user, '{"event": "Task Done", "properties": {"team_id": "acme"}}')
  node.run('publish', 'ann', '{"event": "Signed Up"}')
  await page.goto(node.console + '#/audiences')
  await page.getByRole('link', { name: 'New entity' }).click()
  await page.getByRole('textbox', { name: 'Name' }).fill('company')
  await page.getByLabel('Event', { exact: true }).fill('Task *')
  await click(page, 'Add event')
  await page.getByLabel('Identified by').fill('team_id')
  await inspect('entity')
  await page.getByRole('button', { name: 'Apply' }).click()
  await expect(page).toHaveURL(/entities\/company$/)
  expect(await stored(page, node, 'entity:company')).toEqual({ entity: 'company', events: ['Task *'], id: 'team_id' })

  for (const user of ['ann', 'bob', 'cy']) work(user)
  await newAudience(page, 'Active')
  await page.getByLabel('Scope').selectOption('companies')
  await expect(page.getByRole('switch', { name: 'Visible to browsers' })).toBeHidden()
  await click(page, 'number of active users')
  await expect(page.getByRole('listbox').getByRole('option')).toHaveText([/Task Done/])
  await pick(page, 'Task Done')
  await click(page, 'frequency cap')
  await click(page, 'per day (UTC)')
  await setDuration(page, '3 days')
  await expect(definition(page)).toContainText('Companies enter at most once within 3 days')
  await expect(preview(page)).toContainText('all companies evaluated')
  await expect(preview(page)).toContainText('company:acme')
  await inspect('entity-draft')
  await page.getByRole('button', { name: /^Apply/ }).click()
  await expect(page).toHaveURL(/audiences\/active$/)

  await page.goto(node.console + '#/edit/active')
  await option(page, 'have a distinct count', 'Count at any time')
  await expect(definition(page)).toContainText('at any time')
  await option(page, 'have a distinct count', 'Count only this session')
  await expect(definition(page)).toContainText('in this session')
  await page.getByRole('button', { name: /^Apply as/ }).click()
  await expect(page.getByText('Version 2 is active.')).toBeVisible()
  expect(await stored(page, node, 'active')).toMatchObject({
    scope: 'company',
    max_entries: { count: 1, within: '3d' },
  })

  node.apply('audience: other\nscope: company\nwhen: {event: Task Done}')
  await page.goto(node.console + '#/caps')
  for (const key of ['other', 'active']) {
    await page.getByLabel('Audience', { exact: true }).fill(key)
    await click(page, 'Add audience')
  }
  await click(page, 'Move up active')
  await page.getByLabel('Period').selectOption('day')
  await inspect('cap')
  await page.getByRole('button', { name: 'Apply' }).click()
  await expect(page).toHaveURL(/caps\/messages$/)
  await page.getByLabel('Entries at most').fill('5')
  await page.getByRole('button', { name: 'Apply' }).click()
  await page.getByRole('button', { name: 'Apply the change' }).click()
  await expect
    .poll(() => stored(page, node, 'cap:messages'))
    .toEqual({ cap: 'messages', audiences: ['active', 'other'], max_entries: { count: 5, per: 'day' } })
  expect(errors).toEqual([])
})

test('the same product three times, a path prefix, and values that no recent event has', async ({ page }) => {
  await using node = await new Node().start()
  const view = (user: string, sku: string) =>
    node.run('publish', user, JSON.stringify({ event: 'Viewed', properties: { sku } }))
  for (const sku of ['a', 'b', 'c']) view('ann', sku)
  for (const sku of ['a', 'a', 'a']) view('bob', sku)
  const visit = { type: 'page', name: 'Help', properties: { path: '/docs/go' }, context: { device: { type: 'tv' } } }
  node.run('publish', 'bob', JSON.stringify(visit))
  await page.goto(node.console)
  await newAudience(page, 'Keen')
  await click(page, 'the same item several times', 'Viewed', 'sku')
  await expect(definition(page)).toContainText('performed Viewed 3 times or more for the same sku within 7 days')
  await expect(preview(page)).toContainText('all users evaluated')
  await expect(preview(page).getByRole('link')).toHaveText(['bob'])
  await click(page, 'viewed a path that begins with')
  await expect(definition(page)).toContainText('true of every value')
  await click(page, '/docs/')
  await click(page, 'session property')
  await click(page, 'pages', 'device.type')
  await click(page, 'is at least 3')
  await expect(definition(page)).toContainText('an iPad reads as a desktop')
  await page.getByLabel('Comparison').selectOption('eq')
  await click(page, 'tv')
  expect((await drafted(page)).when.all).toEqual([
    { event: 'Viewed', count: 3, per: 'sku', within: '7d' },
    { page: '*', where: { path: { starts_with: '/docs/' } } },
    { session: 'device.type', eq: 'tv' },
  ])
  await expect(preview(page).getByRole('link')).toHaveText(['bob'])
})

test('a warning stands at its condition', async ({ page }) => {
  await using node = await new Node().start()
  node.apply('audience: a\nwhen:\n  all:\n    - {event: A}\n    - {event: B, where: {id: 12345678901234567890}}\n')
  await page.goto(node.console + '#/edit/a')
  const warned = definition(page).getByRole('listitem').filter({ hasText: 'This number is too long' })
  await expect(warned).toContainText(/^and\s*performed B/)
  await click(page, 'holdout')
  await expect(definition(page)).toContainText(/the lift report shows .* Add one now under “Add a setting”/)
  expect(pathOf('a: [é, {b: 1}]', { severity: 'note', message: '', line: 1, column: 12 })).toEqual(['a', 1, 'b'])
  expect(inWords({ message: 'hold_for is long', remedy: 'run `usher import`' })).toBe(
    'hold_for is long. Run “usher import”.',
  )
})

test('a recipe needs the fields that it reads', () => {
  const yaml = 'when: {sum: {formula: properties.n}, of: [A], where: {color: red}, per: sku, since: B, gt: 0}'
  expect(placeholders(yaml).map((p) => fieldsOf(yaml, p))).toEqual([['color', 'sku', 'n'], []])
})

test('the demo shows every page', async ({ page }) => {
  const demo = new Program('demo', '--plain')
  try {
    const address = await demo.line(/\bconsole\b.*: (http\S+)$/i)
    for (const [view, text] of [
      ['sources', 'customers'],
      ['destinations', 'cart-reminder-simulated'],
      ['lift/cart-reminder-simulated', 'Order Completed'],
      ['settings/audit', 'Audit log'],
      ['entities/product', 'Product Viewed'],
      ['caps/reminders', '1. Cart reminder'],
      ['people/ada-archer', 'ada.archer@example.com'],
    ]) {
      await page.goto(`${address}/#/${view}`)
      await expect(page.getByRole('main')).toContainText(text!)
    }
    await page.goto(`${address}/#/people`)
    await page.getByLabel('E-mail address, phone number, user ID or anonymous ID').fill('tony.weber@example.com')
    await expect(async () => {
      await page.keyboard.press('Enter')
      await expect(page).toHaveURL(/tony-weber$/, { timeout: 1000 })
    }).toPass()
  } finally {
    await demo.stop()
  }
})

test('an owned entity gets its creating event', async ({ page }) => {
  await using node = await new Node().start()
  node.run('publish', 'ann', '{"event": "Order Completed"}')
  await page.goto(node.console + '#/audiences')
  await page.getByRole('link', { name: 'New entity' }).click()
  await page.getByRole('textbox', { name: 'Name' }).fill('order')
  await page.getByLabel('Event', { exact: true }).fill('Order Completed')
  await click(page, 'Add event')
  await page.getByLabel('Identified by').fill('order_id')
  await page.getByLabel('Belongs to').selectOption('owner')
  await expect(page.getByLabel('Created by')).toHaveValue('Order Completed')
  await inspector(page)('entity-owned')
  await page.getByRole('button', { name: 'Apply' }).click()
  await expect(page).toHaveURL(/entities\/order$/)
  expect(await stored(page, node, 'entity:order')).toMatchObject({ owned: true, created_by: 'Order Completed' })
})
