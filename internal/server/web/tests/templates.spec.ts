import { expect, test } from '@playwright/test'
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { interrupts, schedule } from '../src/console/campaign/schedule'
import { audienceText, Site, templates } from '../src/console/campaign/templates'
import type { Channel } from '../src/console/destinations/channel'
import { cartEventsOf, productsLeft } from '../src/console/rule/cart'
import { factorsOf, product as multiplied } from '../src/console/rule/product'
import { settings } from '../src/console/rule/settings'
import { type Mapping, plain, read } from '../src/console/rule/text'
import { setWithWaits } from '../src/console/rule/waits'
import { inspector } from './accessible'
import { Clock } from './clock'
import { Node, publish } from './node'
import { startReceiver } from './receiver'
import * as build from './steps/builder'
import { button, field } from './steps/operate'

const minute = 60_000
const day = 1440 * minute

const schedules = {
  'Abandoned cart':
    'A person gets the message 1 hour after the end of a visit that leaves a product in their cart, if they still match the rule, and at most once in 7 days.',
  'Abandoned checkout':
    'A person gets the message 30 minutes after the end of a visit with begin_checkout, if they still match the rule, and at most once in 7 days.',
  'Abandoned browsing':
    'A person gets the message 2 hours after the end of a visit with view_item, if they still match the rule, and at most once in 14 days.',
  Welcome:
    'A person gets the message 5 minutes after the end of a visit with sign_up, if they still match the rule, and only once.',
  'Review request':
    'Each order’s owner gets the message 14 days after order_shipped, unless refund or Order Cancelled follows, if the rest of the rule holds, and only once for each order.',
  'Win-back':
    'A person gets the message 60 days after the last purchase, never during a visit, and at most once in 180 days.',
}

const hat = { item_id: 1234567890, item_name: 'Hat', price: 20, quantity: 2 }
const scarf = { item_id: 7, item_name: 'Scarf', price: 35, quantity: 1 }

type Action = [event: string, properties?: object]
const view = (product: object): Action => ['view_item', product]
const add = (product: object): Action => ['add_to_cart', product]
const remove = (product: object): Action => ['remove_from_cart', product]
const checkout: Action = ['begin_checkout', { value: 40 }]
const signUp: Action = ['sign_up']
const order = (event: string, id: string): Action => [event, { transaction_id: id, value: 40 }]

const customers = [
  ...['earlier', 'leaves', 'empties', 'hesitates', 'stops', 'backs-out', 'looks', 'glances', 'joins'],
  ...['buys', 'refunds', 'signs-in', 'two-devices'],
]

const message = (campaign: keyof typeof schedules, id: string, fields = {}) => ({
  to: `${id}@example.com`,
  campaign,
  ...fields,
})

test('each template, launched with its defaults, sends only what its recipients expect', async ({ page }) => {
  test.setTimeout(900_000) // the clock's build may have to compile everything
  using clock = new Clock()
  await using receiver = await startReceiver()
  const flags = ['--gateway', '127.0.0.1:0', '--destination-allow-private', receiver.host]
  clock.set(Date.now() - 180 * minute)
  await using node = await new Node().start(...flags)
  const inspect = inspector(page)
  const writeKey = /public_\S+/.exec(node.run('keys', 'create', 'shop', '--public'))![0]

  async function skipTo(time: number) {
    await node.program.stop()
    clock.set(time)
    await node.start(...flags)
    await publish(node.nats, '$KV.usher_partitions.intake', '{}') // or the skip counts as an outage, which delays reminders
  }
  async function send(...batch: object[]) {
    const gateway = await node.program.line(/^ +events +(\S+)/)
    await expect(await page.request.post(`${gateway}/v1/batch`, { data: { writeKey, batch } })).toBeOK()
  }
  async function shop(actions: Record<string, Action[]>) {
    const calls = Object.entries(actions).flatMap(([id, all]) => {
      const ids = customers.includes(id) ? { userId: id } : { anonymousId: id }
      return all.map(([event, properties]) => ({ type: 'track', event, properties, ...ids }))
    })
    await send(...calls)
  }
  async function signIn(userId: string, anonymousId: string) {
    await send({ type: 'identify', userId, anonymousId })
    await expect.poll(() => node.run('inspect', userId)).toContain(anonymousId)
  }

  await test.step('the shop has customers, and its own names for events', async () => {
    node.apply(
      `consent: newsletter\n---\n{channel: email, url: "http://${receiver.host}/send", address: {trait: mail}, consent: newsletter}`,
    )
    const file = join(node.data, 'customers.csv')
    writeFileSync(file, ['id,mail,newsletter', ...customers.map((id) => `${id},${id}@example.com,true`)].join('\n'))
    node.run('sync', file, '--key', 'id', '--state', join(node.data, 'sync-state'))
    const orders = ['purchase', 'order_shipped', 'refund'].map((event) => order(event, 'old'))
    await shop({ earlier: [signUp, add(hat)], stranger: [view(hat), add(hat), remove(hat), checkout, ...orders] })
    await skipTo(Date.now())
  })

  await test.step('each is fitted to those events, and says whom the launch leaves out', async () => {
    await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
    for (const [name, sentence] of Object.entries(schedules)) {
      await page.goto(`${node.console}#/launch`)
      const card = page.getByRole('group', { name: 'Templates' }).getByRole('button', { name })
      await expect(card).not.toContainText('Found no event')
      if (name === 'Welcome') await inspect('templates')
      const checked = page.waitForResponse((response) => response.url().endsWith('/definitions'))
      await card.click()
      await checked
      await expect(page.getByTestId('schedule')).toHaveText(sentence)
      await expect(field(page, 'Goal')).toHaveValue(name === 'Review request' ? 'Product Reviewed' : 'purchase')
      await expect(page.getByRole('region', { name: 'Definition' }).locator('pre')).toHaveCount(0)
      if (name === 'Abandoned cart') {
        await expect(page.getByTestId('sends')).toContainText(
          'up to 1 message to 1 person, and at most 1 to one person',
        )
        await inspect('template-cart')
      }
      await expect(page.getByRole('region', { name: 'Reach' }).getByRole('definition')).toBeVisible()
      if (['Abandoned cart', 'Welcome'].includes(name))
        await expect(page.getByText('Nothing is sent to the 1 user matching now.')).toBeVisible()
      await expect(page.locator('p.warning, p.failure')).toHaveText([])
      await button(page, 'Launch').click()
      await expect(page.getByTestId('state')).toHaveText('Running')
      if (name === 'Abandoned cart') await expect(page.getByText('have a product left in their cart')).toBeVisible()
    }
    await page.goto('about:blank')
  })

  const start = Date.now()
  await test.step('the first hours', async () => {
    await shop({
      leaves: [view(hat), view(scarf), add(hat), add(scarf), remove(scarf)],
      empties: [view(hat), view(scarf), add(hat), remove(hat)],
      hesitates: [add(hat), checkout],
      stops: [add(hat), checkout],
      'backs-out': [add(hat), checkout, remove(hat)],
      looks: [view(hat), view(scarf)],
      glances: [view(hat)],
      joins: [signUp],
      buys: [view(hat), view(hat), add(hat), checkout, order('purchase', 'A'), order('order_shipped', 'A')],
      refunds: [order('purchase', 'B'), order('order_shipped', 'B'), order('refund', 'B')],
      'two-devices': [add(hat), checkout],
      laptop: [add(scarf)],
    })
    await skipTo(start + 25 * minute)
    await shop({ hesitates: [view(scarf)], phone: [order('purchase', 'C')] })
    await signIn('two-devices', 'phone')

    await skipTo(start + 50 * minute)
    await receiver.receives(message('Welcome', 'joins'))
    await shop({ hesitates: [remove(hat), add(scarf)], joins: [signUp] })

    await skipTo(start + 75 * minute)
    await receiver.receives(message('Abandoned checkout', 'stops', { total: 40 }))
    await shop({ hesitates: [checkout], earlier: [view(hat)] }) // after the launch's two unsent entries

    await skipTo(start + 100 * minute)
    const hats = [{ id: '1234567890', name: 'Hat', price: 20, quantity: 2 }]
    await receiver.receives(message('Abandoned cart', 'leaves', { cart: hats }))
    await shop({ hesitates: [order('purchase', 'D')], stops: [checkout], leaves: [add(scarf)] })
    await signIn('signs-in', 'laptop')

    await skipTo(start + 120 * minute)
    await receiver.receives(message('Welcome', 'earlier'))

    await skipTo(start + 200 * minute)
    await receiver.receives(
      message('Abandoned cart', 'earlier', { cart: hats }),
      message('Abandoned browsing', 'looks', { product: 'Scarf', product_id: 7 }),
      message('Abandoned cart', 'signs-in', { cart: [{ id: '7', name: 'Scarf', price: 35, quantity: 1 }] }),
    )
  })

  await test.step('the following weeks', async () => {
    await skipTo(start + 14 * day + 10 * minute)
    await receiver.receives(message('Review request', 'buys', { order: 'A' }))
    await shop({ refunds: [order('purchase', 'E')] })

    await skipTo(start + 60 * day + 40 * minute)
    await receiver.receives(message('Win-back', 'buys'), message('Win-back', 'two-devices'))
  })

  // A wrong entry that became too old during a skip would count as expired.
  const lines = node.run('destinations', 'list', '--json').trim().split('\n')
  const skips = lines.map((line) => JSON.parse(line)).flatMap((d) => (d.skipped ? [[d.name, d.skipped]] : []))
  expect(Object.fromEntries(skips)).toEqual({ 'abandoned-cart': { rule_changed: 1 }, welcome: { rule_changed: 1 } })
})

test('templates fit a declared entity, and a test shows a cart', async ({ page }) => {
  await using receiver = await startReceiver()
  await using node = await new Node().start('--destination-allow-private', receiver.host)
  node.apply(`
- {entity: order, id: order_id, events: ['Order *'], owned: true, created_by: Order Completed}
- {channel: email, url: "http://${receiver.host}/send", address: {trait: mail}, consent: none, test_addresses: [qa]}`)
  const events = {
    'Product Added': { product_id: 'hat', name: 'Hat', price: 20, quantity: 2 },
    'Order Completed': { order_id: 'A' },
    'Order Fulfilled': { order_id: 'A' },
    'Order Refunded': { total: 40 },
    'Product Reviewed': { order_id: 'A' },
  }
  for (const [event, properties] of Object.entries(events))
    node.run('publish', 'ann', JSON.stringify({ event, properties, userId: 'ann' }))
  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))

  await page.goto(`${node.console}#/launch`)
  await field(page, 'Channel').selectOption('email')
  await field(page, 'Start from').selectOption('Abandoned cart')
  await button(page, 'Send a test').click()
  await expect(field(page, 'cart')).toHaveValue(/"quantity": [1-9]/)
  await button(page, 'Send test').click()
  const product = { id: expect.any(String), name: expect.any(String), price: expect.any(Number) }
  await receiver.receives({
    to: 'qa',
    campaign: 'Abandoned cart',
    cart: expect.arrayContaining([expect.objectContaining(product)]),
  })
  await button(page, 'Close').click()

  await field(page, 'Start from').selectOption('Review request')
  await expect(page.getByRole('region', { name: 'Template', exact: true }).locator('p.warning')).toHaveText([
    'Order Refunded lacks the property order_id, so refunded orders get the message too.',
    'The entity order does not list Product Reviewed among its events, so reviewed orders get the message too, and there is no goal.',
  ])
  await expect(page.getByTestId('schedule')).toContainText('14 days after Order Fulfilled')
  await expect(page.getByTestId('sends')).toContainText('nothing')
  await button(page, 'Launch').click()
  await expect(page.getByTestId('state')).toHaveText('Running')
  expect(node.run('get', 'entity/order')).toContain('Order *')
})

test('a review request asks which property is the ID of an order', async ({ page }) => {
  await using receiver = await startReceiver()
  await using node = await new Node().start('--destination-allow-private', receiver.host)
  node.apply(`{channel: email, url: "http://${receiver.host}/send", address: {trait: mail}, consent: none}`)
  node.run('publish', 'ann', JSON.stringify({ event: 'order_placed', properties: { ref: 'A' }, userId: 'ann' }))
  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  await page.goto(`${node.console}#/launch`)
  await field(page, 'Channel').selectOption('email')
  await field(page, 'Start from').selectOption('Review request')
  await expect(page.getByText('Choose below which property of order_placed')).toBeVisible()
  await field(page, 'Order ID').selectOption('ref')
  await expect(page.locator('p.warning, p.failure')).toHaveText([])
  await button(page, 'Launch').click()
  await expect(page.getByTestId('state')).toHaveText('Running')
  expect(node.run('get', 'entity/order')).toContain('id: ref')
})

for (const [kind, call] of Object.entries({
  events: { type: 'track', event: 'story_viewed' },
  pages: { type: 'page', name: 'Story' },
})) {
  test(`a news site that sends ${kind} is first offered the template for readers`, async ({ page }) => {
    await using receiver = await startReceiver()
    await using node = await new Node().start('--destination-allow-private', receiver.host)
    const inspect = inspector(page)
    node.apply(`{channel: email, url: "http://${receiver.host}/send", address: {trait: mail}, consent: none}`)
    node.run('publish', 'ann', JSON.stringify({ ...call, userId: 'ann' }))
    node.run('publish', 'ann', JSON.stringify({ type: 'identify', userId: 'ann', traits: { mail: 'ann@example.com' } }))
    await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
    await page.goto(`${node.console}#/launch`)
    await field(page, 'Channel').selectOption('email')
    const cards = page.getByRole('group', { name: 'Templates' }).getByRole('button')
    await expect(cards.filter({ hasNotText: 'Found no event' })).toHaveText([/^Lapsed reader/, /^Your own rule/])
    await inspect(`templates-news-${kind}`)
    await cards.first().click()
    await expect(page.getByTestId('schedule')).toContainText(
      `7 days after the last ${kind === 'pages' ? 'page view' : 'story_viewed'}`,
    )
    await expect(page.getByTestId('sends')).toContainText('nothing')
    await inspect(`template-reader-${kind}`)
    await expect(page.locator('p.warning, p.failure')).toHaveText(kind === 'pages' ? [/every page view counts/] : [])
    await button(page, 'Launch').click()
    await expect(page.getByTestId('state')).toHaveText('Running')

    const reading = kind === 'pages' ? { page: 'Story' } : { track: 'story_viewed' }
    const reader = (...times: string[]) => ({
      traits: { mail: 'ann@example.com' },
      timeline: times.map((at) => ({ at, ...reading })),
    })
    const tests = [
      { ...reader('0s', '1d'), expect: [] },
      {
        name: 'a mail service’s event does not restart the wait',
        ...reader(),
        timeline: [...reader('0s', '1d', '2d').timeline, { at: '6d', track: 'Email Delivered' }],
        expect: [{ at: '9d', entered: true }],
      },
      {
        ...reader('0s', '1d', '2d', '8d'),
        expect: [
          { at: '15d', entered: true },
          { at: '22d', exited: true },
        ],
      },
    ]
    const file = join(node.data, 'reader.yaml')
    writeFileSync(file, `${node.run('get', 'lapsed-reader')}\ntests: ${JSON.stringify(tests)}`)
    const { status, stdout, stderr } = spawnSync(process.env.USHER!, ['test', file], { encoding: 'utf8' })
    expect(status, stdout + stderr).toBe(0)
  })
}

test('templates survive long numeric IDs, missing properties and empty text', () => {
  const id = 44012345678901
  const added = (more: object): Action => ['Product Added', { product_id: id, ...more }]
  const removed = (more: object): Action => ['Product Removed', { product_id: id, ...more }]
  const viewed = (more: object): Action => ['Product Viewed', { product_id: id, ...more }]
  const article: Action = ['Article Read', { article_id: id }]
  const entry = (at: string, data: object, key?: string) => [{ at, key, entered: true, data }]
  const cases: [template: string, actions: Action[], expect: object[]][] = [
    ['Abandoned cart', [added({ quantity: '3' }), ...[undefined, '', null].map((q) => removed({ quantity: q }))], []],
    ['Abandoned cart', [added({ quantity: '' })], entry('90m', { cart: [{ id: String(id), quantity: 1 }] })],
    ['Abandoned checkout', [['Checkout Started', { total: 40 }]], entry('1h', { total: 40 })],
    [
      'Abandoned browsing',
      [viewed({ name: 'Hat' }), viewed({ product_id: 7, name: '' }), viewed({ product_id: 8 })],
      entry('150m', { product: 'Hat', product_id: id }),
    ],
    ['Welcome', [['Signed Up']], entry('35m', {})],
    ['Review request', [['Order Completed', { order_id: id }]], entry('14d', { order: id }, `order:${id}`)],
    ['Win-back', [['Order Completed', { total: '' }]], entry('60d', {})],
    ['Lapsed reader', [article, article, article], entry('7d', {})],
  ]
  const entity =
    '{entity: order, id: order_id, events: ["Order *", Product Reviewed], owned: true, created_by: Order Completed}'
  const file = test.info().outputPath('template.yaml')
  for (const [name, actions, expected] of cases) {
    const definition = templates.find((t) => t.name === name)!.definition(new Site([], []), 'email')
    const timeline = actions.map(([track, properties]) => ({ at: '0s', track, properties }))
    const later = expected.length ? [] : [{ at: '3h', page: 'Home' }]
    const tests = [{ traits: { email: 'ann@example.com' }, timeline: [...timeline, ...later], expect: expected }]
    writeFileSync(file, `${entity}\n---\n${audienceText({ ...definition, tests })}`)
    const { status, stdout, stderr } = spawnSync(process.env.USHER!, ['test', file], { encoding: 'utf8' })
    expect.soft(status, `${name}: ${stdout}${stderr}`).toBe(0)
  }
})

test('the builder recognizes its quantities, and those of earlier releases', () => {
  const earlier = '(has(properties.qty) ? double(properties.qty) : 1.0)'
  const cart = productsLeft({ added: 'A', removed: 'R', ordered: 'O', quantity: 'qty' }, '1d')
  for (const sum of [cart.sum, { formula: `(event == "R" ? -1.0 : 1.0) * ${earlier}` }])
    expect(cartEventsOf({ ...cart, sum })).toEqual(['A', 'R'])
  for (const sum of [multiplied('price', 'qty'), { formula: `double(properties.price) * ${earlier}` }])
    expect(factorsOf(sum)).toEqual(['price', 'qty'])
})

test('the sentence and the question follow the rule', () => {
  const channel = { channel: 'email', limit: { count: 2, within: '7d' } } as Channel
  const caps = [{ cap: 'all', audiences: ['shared'], max_entries: { count: 1, per: 'day' } }]
  const cart = 'when: {event: Added, since: Ordered, within: 1d}'
  const during = 'even in the middle of a visit'
  const again = 'again each time they start to match, up to the channel’s limit of twice in 7 days'
  const cases: [rule: string, words: string, asks: boolean][] = [
    [cart, `right after Added, ${during}, and ${again}`, true],
    [
      `${cart}, max_entries: {count: 1, per: session}`,
      `right after Added, ${during}, and at most once per visit`,
      true,
    ],
    [`${cart}, max_entries: {count: 3, per: day}`, `right after Added, ${during}, and at most 3 times a day`, true],
    [`${cart}, cooldown: 2d`, `right after Added, ${during}, and at least 2 days apart`, false],
    [
      `${cart}, audience: shared`,
      `right after Added, ${during}, and at most once a day over all campaigns of the cap all`,
      false,
    ],
    [
      `${cart}, hold_for: 1h`,
      `1 hour after they start to match the rule, if they still match, ${during}, and ${again}`,
      false,
    ],
    [
      'when: {sequence: [{event: A}, {absent: [B, A], for: 15m}]}',
      `15 minutes after the last A, unless B follows, ${during}, and ${again}`,
      true,
    ],
    [
      'when: {sequence: [{event: A}, {absent: B, for: 1m}]}, hold_for: 14m',
      `1 minute after A, unless B follows, plus 14 minutes in which they still match the rule, ${during}, and ${again}`,
      true,
    ],
    ['when: {trait: plan, eq: pro}', `as soon as they match the rule, and ${again}`, false],
    [
      'when: {all: [{event: A, within: 1h}, {not: {session: events, gte: 1}}]}',
      `at the end of a visit with A, if they still match the rule, and ${again}`,
      false,
    ],
  ]
  for (const [rule, words, asks] of cases) {
    const definition = plain(read(`{${rule}}`), []) as Mapping
    expect.soft(schedule(definition, channel, caps), rule).toBe(`A person gets the message ${words}.`)
    expect.soft(interrupts(definition, channel, caps), rule).toBe(asks)
  }
})

test('the windows of a template follow its wait', () => {
  // The conditions, then the cap and the goal, which stay, and then the fields.
  const cases: [name: string, wait: string, windows: string][] = [
    ['Abandoned cart', '2h', '1d 2d 7d 7d 14d 14d'],
    ['Abandoned cart', '3d', '6d 6d 7d 7d 14d 14d'],
    ['Abandoned cart', '10d', '20d 20d 7d 7d 20d 20d'],
    ['Abandoned checkout', '3d', '6d 7d 7d 6d 6d'],
    ['Abandoned browsing', '2h', '1d 7d 14d 7d 1d 1d'],
    ['Abandoned browsing', '5d', '10d 10d 14d 7d 10d 10d'],
  ]
  for (const [name, wait, windows] of cases) {
    const text = audienceText(templates.find((t) => t.name === name)!.definition(new Site([], []), 'email'))
    const found = setWithWaits(text, ['hold_for'], wait).match(/(?<=within: )\w+/g)
    expect.soft(found?.join(' '), `${name} after ${wait}`).toBe(windows)
  }
})

test('the builder has controls for a cap with or without new_entries_only', () => {
  for (const cap of ['within: 7d', 'per: lifetime', 'within: 7d, new_entries_only: true']) {
    const [line] = settings(read(`max_entries: {count: 1, ${cap}}`))
    expect.soft(line?.may, cap).toEqual(['new_entries_only'])
  }
})
