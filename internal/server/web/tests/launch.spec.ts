import { expect, type Page, test } from '@playwright/test'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { inspector } from './accessible'
import { age } from './aged'
import { Node } from './node'
import * as build from './steps/builder'
import * as operate from './steps/operate'

const { button, field, link } = operate
const region = (page: Page, name: string) => page.getByRole('region', { name, exact: true })

const minute = 60_000
const vendorKey = 'pk_stand_in'
const cart = 'Abandoned checkout'
const review = 'Review request'
const crowd = Array.from({ length: 40 }, (_, i) => `c${i}`)
// The holdout is a hash of the ID, and takes none of the named customers.
const subscribers = ['frequent', 'opts-out', 'opts-out-late', 'signs-in', 'buys', ...crowd]
const customers = [
  'id,email,newsletter,segment',
  ...subscribers.map((id) => `${id},${id}@example.com,true,retail`),
  'never-agreed,never-agreed@example.com,,retail',
  'complained,complained@example.com,true,complained',
  'no-address,,true,retail',
]

type Nested<T> = { data: { attributes: T } }
type KlaviyoEvent = Nested<{
  unique_id: string
  metric: Nested<{ name: string }>
  profile: Nested<{ email: string }>
  properties: { order?: string }
}>

const message = (metric: string, id: string, order = '') => `${metric} to ${id}@example.com ${order}`

/** Starts a stand-in for Klaviyo's Create Event endpoint. Like Klaviyo, it drops the repeat of an event with the same ID. */
async function startVendor() {
  const events = new Map<string, string>()
  const state = { responds: true }
  const server = createServer(async (request, response) => {
    const { unique_id, metric, profile, properties } = ((await json(request)) as KlaviyoEvent).data.attributes
    if (request.url !== '/api/events' || request.headers.authorization !== `Klaviyo-API-Key ${vendorKey}`) {
      return response.writeHead(401).end()
    }
    const text = `${metric.data.attributes.name} to ${profile.data.attributes.email} ${properties.order ?? ''}`
    events.set(unique_id + text, text)
    if (state.responds) response.writeHead(202).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const expected: string[] = []
  return Object.assign(state, {
    host: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** Waits until it has exactly these messages and those of earlier calls. */
    async receives(...messages: string[]) {
      expected.push(...messages)
      await expect.poll(() => [...events.values()].sort()).toEqual(expected.sort())
    },
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose](),
  })
}

async function signInAsEditor(page: Page, node: Node) {
  const password = node.run('accounts', 'create', 'eda', '--editor').trim()
  await page.context().clearCookies()
  await page.goto(node.console)
  await page.getByLabel('Name').fill('eda')
  await page.getByLabel('Password').fill(password)
  await button(page, 'Sign in').click()
  await expect(page.getByRole('button', { name: /^eda/ })).toBeVisible()
}

/** Counts the page's clicks and changed fields from now on. */
async function countInputs(page: Page): Promise<() => Promise<number>> {
  const counter = await page.evaluateHandle(() => {
    const counter = { inputs: 0 }
    for (const type of ['click', 'change']) addEventListener(type, () => counter.inputs++, true)
    return counter
  })
  return () => counter.evaluate((c) => c.inputs)
}

async function sendTest(page: Page) {
  await button(page, 'Send a test').click()
  await button(page, 'Send test').click()
  await expect(page.getByRole('dialog').getByRole('status')).toContainText('Delivered')
  await button(page, 'Close').click()
}

async function launch(page: Page) {
  await button(page, 'Launch').click()
  await expect(page.getByTestId('state')).toHaveText('Running')
}

/** Polls the funnel's rows that are not 0. A skip is labelled with its reason. */
const funnel = (page: Page) =>
  expect.poll(async () => {
    await button(page, 'Refresh').click()
    const rows = await region(page, 'Funnel').getByRole('row').allInnerTexts()
    const cells = rows.map((row) =>
      row
        .replace(/^Skipped/, '')
        .trim()
        .split(/[\n\t]+/),
    )
    return Object.fromEntries(cells.map((c) => [c[0], Number(c.at(-1))]).filter(([, n]) => n))
  })

test('an editor launches two campaigns on one channel, and exactly the right messages arrive', async ({ page }) => {
  await using vendor = await startVendor()
  const flags = ['--gateway', '127.0.0.1:0', '--destination-allow-private', vendor.host]
  await using node = await new Node().start(...flags)
  const inspect = inspector(page)
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  const writeKey = await build.createWriteKey(page)

  async function restart(signal?: NodeJS.Signals) {
    await node.program.stop(signal)
    vendor.responds = true
    await node.start(...flags)
  }
  async function send(...batch: object[]) {
    const gateway = await node.program.line(/^ +events +(\S+)/)
    await expect(await page.request.post(`${gateway}/v1/batch`, { data: { writeKey, batch } })).toBeOK()
  }
  const track = (event: string, userId?: string, ago = 0, order_id?: string) => ({
    type: 'track',
    event,
    userId,
    timestamp: new Date(Date.now() - ago),
    properties: { order_id },
  })
  const identify = (userId: string, traits = {}) => ({ type: 'identify', userId, traits })
  const abandons = (userId?: string) => track('Checkout Started', userId, 16 * minute)
  // The fulfillment arrives last, because its wait is already over.
  const order = (userId: string, id: string, ...later: string[]) => [
    track('Order Completed', userId, 30 * minute, id),
    ...later.map((event) => track(event, userId, 15 * minute, id)),
    track('Order Fulfilled', userId, 16 * minute, id),
  ]

  await test.step('the traits are older than the log', async () => {
    const file = join(node.data, 'customers.csv')
    writeFileSync(file, customers.join('\n'))
    node.run('sync', file, '--key', 'id', '--state', join(node.data, 'sync-state'))
    await send(
      identify('no-address', { email: 'stranger@example.com' }),
      identify('never-agreed', { newsletter: true }),
    )
    node.apply('{audience: do-not-contact, when: {trait: segment, eq: complained}}')
    await age(node, restart)
  })

  await test.step('an administrator connects the channel', async () => {
    await operate.openView(page, 'Destinations')
    await link(page, 'Connect a channel').click()
    await field(page, 'Name').fill('email')
    await field(page, 'Send to').selectOption('klaviyo')
    await field(page, 'URL').fill(`http://${vendor.host}`)
    await operate.storeSecret(page, vendorKey)
    await field(page, 'Consent trait').fill('newsletter')
    await field(page, 'Treat newsletter as consent').check()
    await field(page, 'Never send to').fill('do-not-contact')
    await field(page, 'Most messages per person').fill('2')
    await field(page, 'Test addresses').fill('qa@example.com')
    await inspect('channel')
    await button(page, 'Connect channel').click()
    await expect(region(page, 'Channels')).toContainText('At most 2 messages per person in 7 days')
  })

  await test.step('each launch takes at most 12 clicks and entries', async () => {
    await signInAsEditor(page, node)
    await send(
      track('Checkout Started', 'earlier', minute),
      ...order('earlier', 'old'),
      track('Order Completed', 'earlier'),
    )
    const reach = region(page, 'Reach').getByRole('definition')
    let inputs = await countInputs(page)
    await link(page, 'Launch a campaign').click()
    await page.getByRole('button', { name: 'Your own rule' }).click()
    await expect(button(page, 'Launch')).toBeDisabled()
    await field(page, 'Name').fill(cart)
    await inspect('launch-empty')
    await button(page, 'event without follow-up').click()
    await build.pick(page, 'Checkout Started')
    await build.pick(page, 'Order Completed')
    await expect(page.getByTestId('schedule')).toContainText('15 minutes after the last Checkout Started, unless')
    await field(page, 'Holdout').selectOption('10%')
    await field(page, 'Goal').fill('Order Completed')
    await sendTest(page)
    await expect(reach).toHaveText([String(subscribers.length)])
    await inspect('launch')
    await launch(page)
    expect(await inputs()).toBe(12)

    inputs = await countInputs(page)
    await operate.openView(page, 'Audiences')
    await region(page, 'Audiences').getByRole('link', { name: 'Launch a campaign' }).click()
    await field(page, 'Start from').selectOption(review)
    // An event that is back-dated by 14 days would count as imported, and send nothing.
    await button(page, '14 days').first().click()
    await page.getByLabel('Unit').selectOption({ label: 'minutes' })
    await button(page, 'Done').click()
    await sendTest(page)
    await expect(reach).toHaveText([String(subscribers.length)])
    await inspect('launch-order')
    await expect(page.locator('p.warning')).toHaveText([/when events arrive late.*“delay entry”/]) // for so short a wait
    await launch(page)
    expect(await inputs()).toBe(10)
    await vendor.receives(message(cart, 'qa'), message(review, 'qa', 'TEST-1001'))
  })

  const shoppers = ['frequent', 'opts-out', 'opts-out-late', 'never-agreed', 'complained', 'no-address', ...crowd]
  const reminded = await test.step('reminders follow opt-outs, a pause and a sign-in', async () => {
    await operate.search(page, cart)
    await expect(page.getByRole('heading', { level: 1 })).toHaveText(cart)
    await button(page, 'Pause').click()
    await expect(page.getByTestId('state')).toHaveText('Paused')
    await send(identify('opts-out', { newsletter: false }), track('Order Completed', 'buys', 10 * minute))
    await send(...[...shoppers, 'buys'].map(abandons), { ...abandons(), anonymousId: 'laptop' })
    await funnel(page).toHaveProperty('Pending')
    await send(identify('opts-out-late', { newsletter: false }))
    await vendor.receives()
    await operate.confirm(page, 'Resume', 'Resume')
    await funnel(page).toMatchObject({ 'Missing an address': 2 })
    await funnel(page).not.toHaveProperty('Pending')

    // Nobody has left, so a shopper who is not a member was held out.
    const treated = node.run('members', 'abandoned-checkout').match(/^c\d+/gm)!
    await vendor.receives(...['frequent', ...treated].map((id) => message(cart, id)))
    await send({ ...identify('signs-in'), anonymousId: 'laptop' })
    await vendor.receives(message(cart, 'signs-in'))
    await funnel(page).toMatchObject({ Delivered: treated.length + 2 })
    return [...treated, 'frequent', 'signs-in']
  })
  const heldOut = crowd.filter((id) => !reminded.includes(id))

  await test.step('the limit holds although the node is killed during a request', async () => {
    vendor.responds = false
    await send(...order('frequent', 'A'), ...order('buys', 'refunded', 'Order Refunded'))
    await vendor.receives(message(review, 'frequent', 'A'))
    await restart('SIGKILL')
    await operate.search(page, review)
    await funnel(page).toEqual({ Entered: 1, Delivered: 1 })
    await send(...[...reminded.slice(0, 3), heldOut[0]].map((id) => track('Order Completed', id)))
    await send(...order('frequent', 'B'), ...order('buys', 'C'), ...order('opts-out', 'D'))
    await vendor.receives(message(review, 'buys', 'C'))
  })

  await test.step('the funnels, the lift report and the customer agree with the vendor', async () => {
    const noConsent = 'Has not agreed to these messages, or has opted out'
    const atLimit = 'Already had as many messages as the channel allows'
    await funnel(page).toEqual({ Entered: 4, Delivered: 2, [atLimit]: 1, [noConsent]: 1 })
    await operate.search(page, 'frequent')
    await expect(region(page, 'Deliveries').getByRole('listitem')).toContainText([atLimit, 'Delivered', 'Delivered'])
    await inspect('launch-customer')
    await expect(page.getByText('Held out of')).toBeHidden()
    await operate.search(page, heldOut[0]!)
    await expect(page.getByText(`Held out of ${cart} since`)).toBeVisible()
    expect(node.run('destinations', 'list')).toContain('the address trait of the channel email had no trusted value')

    await restart() // holdouts and conversions otherwise wait up to a minute for a snapshot
    await page.goto(node.console)
    await operate.openView(page, 'Campaigns')
    await region(page, 'Campaigns').getByRole('link', { name: cart }).click()
    const entered = shoppers.length + 1
    await funnel(page).toEqual({
      Entered: entered,
      'Held out': heldOut.length,
      [noConsent]: 3,
      'On the channel’s “Never send to” list': 1,
      'Missing an address': 1,
      Delivered: reminded.length,
      Converted: 3,
    })
    await expect(region(page, 'Funnel')).toContainText('and 1 who were held out')
    const totals = [String(reminded.length), '3']
    await expect(region(page, 'Results by day').getByRole('definition')).toHaveText(totals)
    await inspect('launched')
    await operate.openView(page, 'Campaigns')
    await expect(page.getByRole('row', { name: cart }).getByRole('cell')).toHaveText(totals)
    await inspect('campaigns')
    await link(page, cart).click()
    await link(page, 'Lift report').click()
    const arms = [entered - heldOut.length, heldOut.length].map(String)
    await expect(page.getByRole('row', { name: /^Enrolled/ }).getByRole('cell')).toHaveText(arms)
    await expect(region(page, 'Arms')).toContainText(`${reminded.length} of ${arms[0]} treated`)
    await vendor.receives()
  })
  expect(errors).toEqual([])
})

test('a launch on an existing audience overwrites nothing, and its message can be edited', async ({ page }) => {
  await using vendor = await startVendor()
  await using node = await new Node().start('--destination-allow-private', vendor.host)
  const inspect = inspector(page)
  node.apply('{audience: birthday, when: {trait: plan, eq: pro}, carry: {plan: {trait: plan}}}')
  const setTraits = (id: string, traits: object) =>
    node.run('publish', id, JSON.stringify({ type: 'identify', traits }))
  setTraits('early', { plan: 'pro', email: 'early@example.com' })
  setTraits('no-address', { plan: 'pro' })
  setTraits('late', { email: 'late@example.com' })
  node.run('publish', 'late', '{"event": "Paying"}')

  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  await operate.openView(page, 'Audiences')
  await link(page, 'Launch a campaign').click()
  await link(page, 'Connect a channel').click()
  await field(page, 'Name').fill('service')
  await field(page, 'Send to').selectOption('klaviyo')
  await field(page, 'URL').fill(`http://${vendor.host}`)
  await operate.storeSecret(page, vendorKey)
  await field(page, 'Consent trait').fill('none')
  await button(page, 'Connect channel').click()
  await link(page, 'service').click()
  await field(page, 'Test addresses').fill('qa@example.com, me@example.com')
  await button(page, 'Save').click()
  await expect(region(page, 'Channels')).toContainText('even if they have opted out')
  await inspect('channels')

  await signInAsEditor(page, node)
  await inspect('overview')
  await link(page, 'Launch a campaign').click()
  await expect(field(page, 'Channel')).toHaveValue('') // it ignores opt-outs
  await expect(page.getByRole('button', { name: cart })).toContainText('Found no event for starting the checkout')
  await field(page, 'Channel').selectOption('service')
  await field(page, 'Start from').selectOption(cart)
  await expect(region(page, 'Template')).toContainText(
    'not recently sent an event for starting the checkout or ordering',
  )
  await field(page, 'Starting the checkout').selectOption('Paying')
  await button(page, '30 minutes').click()
  await build.setDuration(page, '20 minutes')
  await expect(page.getByTestId('schedule')).toContainText('20 minutes after the end of a visit with Paying')
  await build.carry(page, 'plan', 'a trait', 'plan')
  await expect(field(page, 'Field 2 name')).toHaveValue('properties.plan')
  await field(page, 'Field 1 value').fill('Cart')
  await inspect('launch-edited')
  await field(page, 'Start from').selectOption(review)
  await build.carry(page, 'plan', 'a trait')
  await build.typeName(page, 'plan')
  await expect(page.getByText('These traits are read from the order, not from its owner: plan.')).toBeVisible()
  await field(page, 'Field 1 source').selectOption('formula')
  await field(page, 'Field 1 value').fill('user.?title.orValue("") + user.first_name')
  await button(page, 'Send a test').click()
  await expect(page.getByRole('dialog')).toContainText('user.first_name: the recipient lacks this attribute')
  await expect(field(page, 'first_name')).toBeEmpty()
  await page.keyboard.press('Escape')
  await field(page, 'Start from').selectOption('Your own rule')
  await field(page, 'Name').fill('Birthday')
  await build.click(page, 'has a date coming up')
  await build.typeName(page, 'birthday')
  await expect(page.getByText('Needs these traits: birthday')).toBeVisible()
  await expect(field(page, 'Field 1 value')).toHaveValue('Birthday')
  await button(page, 'Launch').click()
  await expect(page.getByRole('alert')).toHaveText('The audience birthday already exists. Choose another name.')

  await operate.search(page, 'birthday')
  await link(page, 'Launch a campaign').click()
  await field(page, 'Channel').selectOption('service')
  const before = node.run('get', 'birthday')
  await field(page, 'Goal').fill('Renewed')
  await field(page, 'Holdout').selectOption('5%') // it does not take the customer "late"
  await expect(region(page, 'Reach').getByRole('definition')).toHaveText(['1'])
  await expect(region(page, 'Reach')).toContainText('of the audience’s 2 members')
  await expect(region(page, 'Reach')).toContainText('Nothing is sent to the 2 users matching now.')
  await inspect('launch-existing')
  await launch(page)
  await expect(region(page, 'Rule')).toContainText(/carry plan.*5% are held out.*Renewed/s)
  await expect(region(page, 'Original audience')).toContainText(/plan.*pro/s)
  await inspect('launched-existing')
  expect(node.run('get', 'birthday')).toBe(before)
  expect(() => node.run('delete', 'birthday', '--yes')).toThrow('the campaign campaign-for-birthday')
  expect(() => node.run('lift', 'birthday')).toThrow('own keys: campaign-for-birthday')

  for (const status of ['paused', 'shadow']) {
    const file = join(node.data, 'inactive.yaml')
    writeFileSync(file, `${before}\nstatus: ${status}`)
    node.run('apply', file, '--yes')
    await expect(page.getByTestId('state')).toHaveText('Paused with its audience')
    await expect(page.getByTestId('meaning')).toContainText(status)
    setTraits(status, { plan: 'pro', email: `${status}@example.com` })
    expect(node.run('why', status)).toContain('birthday is not active')
    node.apply(before)
    await expect(page.getByTestId('state')).toHaveText('Running')
  }

  await operate.openView(page, 'Audiences')
  await expect(link(page, '1 campaign')).toBeVisible()
  await link(page, 'birthday').click()
  await expect(region(page, 'Destinations')).toContainText('Campaign for birthday')
  await link(page, 'Launch a campaign').click()
  await field(page, 'Channel').selectOption('service')
  await expect(page.getByRole('alert')).toContainText('campaign-for-birthday already exists. Choose another name.')
  await field(page, 'Name').fill('Second')
  await expect(page.getByText('already get the message campaign-for-birthday')).toBeVisible()

  await operate.openDeliveryLog(page, 'campaign-for-birthday')
  await button(page, 'Delete').click()
  await expect(page.getByRole('dialog')).toContainText('no longer count its deliveries')
  await button(page, 'Cancel').click()
  await link(page, 'Edit').click()
  await field(page, 'Field 1 value').fill('Welcome')
  await inspect('message')
  await region(page, 'Draft').getByRole('button', { name: 'Apply' }).click()
  await expect(page.getByText('The message is saved.')).toBeVisible()
  await link(page, 'Stop editing').click()
  await expect(page.getByTestId('state')).toHaveText('Running')
  await sendTest(page)
  await button(page, 'Send a test').click()
  await expect(field(page, 'Send to').getByRole('option')).toHaveText(['qa@example.com', 'me@example.com'])
  await inspect('message-test')
  setTraits('late', { plan: 'pro' })
  await vendor.receives(message('Welcome', 'qa'), message('Welcome', 'late'))
})

test('a launch asks before it messages shoppers repeatedly, and names a campaign on the same event', async ({
  page,
}) => {
  await using vendor = await startVendor()
  await using node = await new Node().start('--destination-allow-private', vendor.host)
  const limit = 'limit: {count: 2, within: 7d}'
  node.apply(`{channel: email, url: "http://${vendor.host}", address: {trait: email}, consent: none, ${limit}}`)
  node.apply('{audience: in-cart, when: {event: Product Added, since: Product Removed, within: 1d}}')
  for (const change of ['Added', 'Removed', 'Added', 'Removed', 'Added'])
    node.run('publish', 'undecided', `{"event": "Product ${change}"}`)
  node.run('publish', 'decided', '{"event": "Product Added"}')

  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  await page.goto(`${node.console}#/launch/in-cart`)
  await field(page, 'Channel').selectOption('email')
  await expect(page.getByTestId('schedule')).toContainText('right after Product Added, even in the middle of a visit')
  await expect(page.getByTestId('sends')).toContainText('up to 3 messages to 2 people, and at most 2 to one person.')
  await expect(page.getByTestId('sends')).toContainText('The channel’s limit would have stopped 1 more.')
  await button(page, 'Launch').click()
  await expect(page.getByRole('dialog')).toContainText(
    'In the backtest, 1 person would have had two messages within 30 minutes.',
  )
  await inspector(page)('launch-question')
  await button(page, 'Cancel').click()
  expect(node.run('destinations', 'list')).not.toContain('in-cart')
  await button(page, 'Launch').click()
  await button(page, 'Launch anyway').click()
  await expect.poll(() => node.run('destinations', 'list')).toContain('in-cart')

  await page.goto(`${node.console}#/audiences`)
  await link(page, 'Launch a campaign').first().click()
  await field(page, 'Channel').selectOption('email')
  await field(page, 'Start from').selectOption('Abandoned cart')
  await expect(
    page.getByText('Other campaigns also send on email after Product Added: Campaign for in-cart.'),
  ).toBeVisible()
  await field(page, 'Start from').selectOption('Welcome')
  await expect(page.getByText('Other campaigns also send on email')).toBeHidden()

  // An event of “this session” could never match once the visit is over.
  await field(page, 'Start from').selectOption('Your own rule')
  await build.click(page, 'performed an event', 'Product Added')
  await build.click(page, 'is not in a visit')
  await expect(region(page, 'Definition')).toContainText('performed Product Added within 1 day')
  await expect(page.getByTestId('schedule')).toContainText('at the end of a visit with Product Added')

  node.apply('{cap: marketing, audiences: [in-cart], max_entries: {count: 1, per: day}}')
  await page.goto(`${node.console}#/launch/in-cart`)
  await field(page, 'Channel').selectOption('email')
  await expect(page.getByTestId('schedule')).toContainText('at most once a day over all campaigns of the cap marketing')
})

test('a launch takes over the wait and the scope of its audience', async ({ page }) => {
  await using vendor = await startVendor()
  await using node = await new Node().start('--destination-allow-private', vendor.host)
  node.apply(`
- {channel: email, url: "http://${vendor.host}", address: {trait: email}, consent: none}
- {entity: order, id: order_id, events: [Shipped], owned: true}
- {audience: shipped, scope: order, when: {event: Shipped, within: 9d}, hold_for: 2d}
- {audience: waits, when: {event: Shipped, within: 9d}, hold_for: 1h, max_entries: {count: 1, per: day}}`)
  node.run('publish', 'ann', '--traits', '{"email": "ann@example.com"}')
  node.run('publish', 'ann', '{"event": "Shipped"}')

  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  await page.goto(`${node.console}#/launch/waits`)
  await field(page, 'Channel').selectOption('email')
  await expect(page.getByTestId('schedule')).toContainText(/1 hour after.*at most once a day/)
  await expect(region(page, 'Reach')).toContainText('of those who match today') // Ann is no member yet
  await expect(region(page, 'Reach').getByRole('definition')).toHaveText(['1'])
  await field(page, 'Start from').selectOption('shipped')
  await expect(field(page, 'Holdout')).toBeDisabled()
  await launch(page)
  await expect(page.getByTestId('schedule')).toContainText('Each order’s owner gets the message 2 days after')
})

test('a channel declares a consent whose true means opted out, and Reach counts by its values', async ({ page }) => {
  await using vendor = await startVendor()
  await using node = await new Node().start('--destination-allow-private', vendor.host)
  for (const [id, unsubscribed] of Object.entries({ unset: undefined, stays: false, left: true, unsure: 'maybe' }))
    node.run('publish', id, '--traits', JSON.stringify({ email: `${id}@example.com`, unsubscribed }))

  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  await operate.openView(page, 'Destinations')
  await link(page, 'Connect a channel').click()
  await field(page, 'Name').fill('email')
  await field(page, 'Send to').selectOption('klaviyo')
  await field(page, 'URL').fill(`http://${vendor.host}`)
  await operate.storeSecret(page, vendorKey)
  await field(page, 'Consent trait').fill('unsubscribed')
  await field(page, 'Treat unsubscribed as consent').check()
  await field(page, 'True means opted out').check()
  await expect(field(page, 'Keep opt-outs until an explicit renewal')).toBeChecked()
  await inspector(page)('channel-consent')
  await button(page, 'Connect channel').click()
  await expect(region(page, 'Channels')).toContainText('if the consent unsubscribed is granted')
  expect(node.run('get', 'consent:unsubscribed')).toMatch(/withdrawn: true.*false.*null.*resubscribe: "?explicit/s)

  await operate.openView(page, 'Audiences')
  await link(page, 'Launch a campaign').click()
  await field(page, 'Start from').selectOption(cart)
  await expect(region(page, 'Reach').getByRole('definition')).toHaveText(['2'])
})
