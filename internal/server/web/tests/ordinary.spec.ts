import { expect, type Page, test } from '@playwright/test'
import { parse } from 'yaml'
import { accessible } from './accessible'
import { Node, publish } from './node'
import * as steps from './steps/builder'

const { applyDraft, click, newAudience, option, setDuration } = steps

const hour = 3_600_000
const inHours = (n: number) => new Date(Date.now() + n * hour).toISOString()
const track = (event: string, properties = {}, hours = 0) => ({ event, properties, timestamp: inHours(hours) })
const view = (path: string) => ({ type: 'page', properties: { path } })
const identify = (traits: object) => ({ type: 'identify', traits })
const viewed = (category: string) => track('Product Viewed', { category, sku: `${category}-1` })
const added = (price: number, quantity?: number) => track('Product Added', { price, quantity })

/** For each audience, users who must enter and users who just miss. */
const users = () => ({
  'free-twice': [identify({ plan: 'free' }), view('/pricing'), view('/pricing')],
  'free-once': [identify({ plan: 'free' }), view('/pricing'), view('/about')],
  'pro-idle': [identify({ plan: 'pro' }), view('/pricing'), view('/pricing')],
  'pro-buyer': [identify({ plan: 'pro' }), track('Order Completed', { total: 9 }, -29 * 24)],
  'pro-lapsed': [identify({ plan: 'pro' }), track('Order Completed', { total: 9 }, -31 * 24)],
  shoes: [viewed('shoes'), viewed('shoes')],
  mixed: [viewed('shoes'), viewed('hats')],
  abandoned: [track('Checkout Started', { total: 80 }, -1.1)],
  'checking-out': [track('Checkout Started', { total: 80 }, -0.9)],
  'started-again': [track('Checkout Started', { total: 80 }, -1.1), track('Checkout Started', { total: 80 }, -0.5)],
  'abandoned-earlier': [track('Checkout Started', { total: 80 }, -3.1)],
  paid: [track('Checkout Started', { total: 80 }, -1.1), track('Order Completed', { total: 80 }, -1)],
  'cart-100': [added(30, 2), added(40)],
  'cart-99': [added(33, 3)],
  'cart-paid': [added(200), track('Order Completed', { total: 200 }), added(5)],
  'ticket-open': [identify({ tickets: [{ status: 'closed' }, { status: 'open' }] })],
  'ticket-closed': [identify({ tickets: [{ status: 'closed' }] })],
  'trial-soon': [identify({ trial_ends: inHours(6 * 24) })],
  'trial-later': [identify({ trial_ends: inHours(8 * 24) })],
  'trial-over': [identify({ trial_ends: inHours(-1) })],
})

async function expectMembers(page: Page, ...keys: string[]) {
  await expect(page.getByRole('region', { name: 'Members' }).getByRole('listitem').getByRole('link')).toHaveText(keys)
}

let node: Node
let errors: string[]

async function send(user: string, ...events: object[]) {
  for (const event of events) await publish(node.nats, `events.${user}`, JSON.stringify({ userId: user, ...event }))
}

const get = async (path: string) => (await fetch(`${node.console}v1/${path}`)).json()
const stored = async (key: string) => parse((await get(`definitions/${key}`)).text)

test.beforeAll(async () => {
  node = await new Node().start()
  for (const [user, events] of Object.entries(users())) await send(user, ...events)
})

test.afterAll(() => node[Symbol.asyncDispose]())

test.beforeEach(async ({ page }) => {
  errors = []
  page.on('pageerror', (error) => errors.push(error.message))
  await page.goto(node.console + '#/edit')
})

test.afterEach(() => expect(errors).toEqual([]))

test('viewed /pricing twice on the free plan', async ({ page }) => {
  await newAudience(page, 'Pricing')
  await click(page, 'viewed a page', '/pricing')
  await option(page, 'viewed the page', 'Set frequency')
  await click(page, 'Done')
  await click(page, 'has a trait')
  await accessible(page)
  await steps.pick(page, 'plan')
  await click(page, 'free')
  await expect(page.getByRole('switch', { name: 'Visible to browsers' })).not.toBeChecked()
  await applyDraft(page)
  await expectMembers(page, 'free-twice')
  expect((await stored('pricing')).public).toBe(false)
})

test('viewed shoes twice', async ({ page }) => {
  await newAudience(page, 'Shoes')
  await click(page, 'performed an event', 'Product Viewed')
  await option(page, 'performed', 'Filter by property', 'category')
  await click(page, 'shoes')
  await option(page, 'performed', 'Set frequency')
  await click(page, 'Done')
  await applyDraft(page)
  await expectMembers(page, 'shoes')
})

test('checkout abandoned for an hour, with its total', async ({ page }) => {
  await newAudience(page, 'Abandoned')
  await click(page, 'event without follow-up', 'Checkout Started', 'Order Completed')
  await click(page, '15 minutes')
  await setDuration(page, '1 hour')
  await click(page, '1 day')
  await setDuration(page, '2 hours')
  await click(page, 'in this session') // backdated events are in no session
  await setDuration(page, '3 hours')
  await steps.carry(page, 'cart', 'the last value of a property', 'Checkout Started', 'total')
  await applyDraft(page)
  await expectMembers(page, 'abandoned')
  expect((await stored('abandoned')).carry).toEqual({ cart: { last: 'total', of: 'Checkout Started', within: '7d' } })
})

test('a delay of entry that outlasts the session lengthens the windows', async ({ page }) => {
  await newAudience(page, 'Delayed')
  await click(page, 'performed an event', 'Product Added')
  await click(page, 'delay entry')
  await click(page, '10 seconds')
  await setDuration(page, '1 hour')
  await click(page, 'viewed a page', '/pricing')
  await click(page, '1 hour')
  await setDuration(page, '2 days')
  await applyDraft(page)
  expect((await stored('delayed')).when.all).toEqual([
    { event: 'Product Added', within: '4d' },
    { page: '/pricing', within: '4d' },
  ])
})

test('the wait for a follow-up restarts with a changed first event', async ({ page }) => {
  await newAudience(page, 'Restarted')
  await click(page, 'event without follow-up', 'Checkout Started', 'Order Completed')
  await click(page, 'Checkout Started', 'Product Added')
  await applyDraft(page)
  expect(await stored('restarted')).toMatchObject({
    when: { sequence: [{ event: 'Product Added' }, { absent: ['Order Completed', 'Product Added'] }] },
    max_entries: { count: 1, within: '1d' },
  })
})

test('cart worth 100 or more', async ({ page }) => {
  await newAudience(page, 'Cart')
  await click(page, 'sum of a property', 'Product Added', 'price')
  await option(page, 'have a sum', 'Multiply by a quantity', 'quantity')
  await option(page, 'have a sum', 'Count since an event', 'Order Completed')
  await applyDraft(page)
  await expectMembers(page, 'cart-100')
})

test('pro plan with no order in 30 days, which asks about history', async ({ page }) => {
  await newAudience(page, 'Idle')
  await click(page, 'has a trait', 'plan')
  await click(page, 'pro')
  await click(page, 'did not perform an event', 'Order Completed')
  await expect(page.getByRole('region', { name: 'Impact preview' })).toContainText('all users evaluated')
  await page.getByRole('button', { name: /^Apply/ }).click()
  const question = page.getByRole('dialog', { name: 'History is incomplete' })
  await expect(question).toContainText(/Order Completed only from .*can enter by mistake.*usher import/s)
  await question.getByRole('button', { name: 'Cancel' }).click()
  expect((await get('definitions/idle')).status).toBe(404)
  await applyDraft(page, 'History is incomplete')
  await expectMembers(page, 'pro-idle', 'pro-lapsed')
})

test('an open ticket', async ({ page }) => {
  await newAudience(page, 'Ticket')
  await click(page, 'has an item in a list', 'tickets', 'status')
  await click(page, 'open')
  await applyDraft(page)
  await expectMembers(page, 'ticket-open')
})

test('a trial that ends this week', async ({ page }) => {
  await newAudience(page, 'Trial')
  await click(page, 'has a date coming up', 'trial_ends')
  await applyDraft(page)
  await expectMembers(page, 'trial-soon')
})

test('a frequency cap', async ({ page }) => {
  await newAudience(page, 'Capped')
  await click(page, 'performed an event', 'Product Added')
  await option(page, 'performed', 'Count since an event', 'Order Completed')
  await click(page, 'frequency cap')
  await click(page, 'per day (UTC)')
  await click(page, 'ever')
  await applyDraft(page)
  await expectMembers(page, 'cart-100', 'cart-99', 'cart-paid')
  await send('cart-99', track('Order Completed'), added(1))
  await send('newcomer', added(1))
  await expectMembers(page, 'cart-100', 'cart-paid', 'newcomer')
})

test('an attribute, and an audience on it', async ({ page }) => {
  await steps.newAttribute(page, 'Recent SKUs')
  await click(page, 'a list of recent values', 'Product Viewed', 'sku')
  await page.getByRole('button', { name: 'Apply' }).click()
  await page.getByLabel('value for user').fill('mixed')
  await expect(async () => {
    await page.getByRole('button', { name: 'Look up' }).click()
    await expect(page.locator('output')).toHaveText('["hats-1","shoes-1"]', { timeout: 1000 })
  }).toPass()
  await accessible(page)
  await newAudience(page, 'Hats')
  await click(page, 'has an attribute', 'recent_skus')
  await page.getByRole('combobox', { name: 'Comparison' }).selectOption('includes')
  await page.getByRole('combobox', { name: 'Value' }).fill('hats-1')
  await click(page, 'Done')
  await applyDraft(page, 'History is incomplete')
  await expectMembers(page, 'mixed')
})

test('a holdout and a goal, whose edit asks first', async ({ page }) => {
  await newAudience(page, 'Measured')
  await click(page, 'performed an event', 'Product Viewed')
  await steps.carry(page, 'seen', 'a list of recent values', 'Product Viewed', 'sku')
  await steps.setHoldout(page, 20)
  await steps.setGoal(page, 'Order Completed', { within: '3 days', sum: 'total' })
  await click(page, 'frequency cap')
  await accessible(page)
  await applyDraft(page)
  expect(await stored('measured')).toMatchObject({
    holdout: { percent: 20, new_entries_only: true },
    goal: { event: 'Order Completed', within: '3d', sum: 'total' },
  })
  await steps.edit(page)
  await option(page, 'Hold out', 'Remove')
  await page.getByRole('button', { name: /^Apply as/ }).click()
  await expect(page.getByRole('dialog', { name: 'This ends the current measurement' })).toBeVisible()
})

// Last, because its carts would count in the other audiences.
test('a cart above the usual order, from the recipe with a formula', async ({ page }) => {
  await send('usual-10', identify({ average_order: 10 }), added(16))
  await send('usual-20', identify({ average_order: 20 }), added(16))
  await page.getByRole('combobox', { name: 'Start from a recipe' }).selectOption('Cart above the usual order')
  await expect(page.getByTitle('Edit this in the YAML')).toContainText('cart > 1.5 * double(usual)')
  await applyDraft(page)
  await expectMembers(page, 'usual-10')
  await expect(page.getByRole('region', { name: 'Rule' })).toContainText('average_order')
})
