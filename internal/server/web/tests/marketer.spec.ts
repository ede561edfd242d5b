import { expect, test } from '@playwright/test'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { inspector } from './accessible'
import { Node, publish } from './node'
import { createAdmin } from './steps/builder'
import { button, field, link, openDestination, openView } from './steps/operate'

/** Starts an endpoint that records the body of each request. */
async function startReceiver() {
  const bodies: unknown[] = []
  const server = createServer(async (request, response) => {
    bodies.push(await json(request))
    response.end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  return { host, bodies, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() }
}

const order = '{entity: order, id: order_id, events: ["Order *"], owned: true, created_by: Order Completed}'

test('a test message asks for its address, carried or not', async ({ page }) => {
  await using receiver = await startReceiver()
  await using node = await new Node().start('--destination-allow-private', receiver.host)
  const trigger = `audience: cart, mode: trigger, url: "http://${receiver.host}/"`
  node.apply(`- {audience: cart, when: {event: Added}, carry: {email: {trait: email}, total: {sum: price, of: Added}}}
- {attribute: phone, value: {trait: phone}}
- {destination: mail, ${trigger}, map: {to: {formula: "data.?email"}, total: {formula: "data.?total"}}}
- {destination: sms, ${trigger}, map: {to: {formula: user.phone}}}`)
  await createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  const dialog = page.getByRole('dialog')

  await openDestination(page, 'mail')
  await button(page, 'Send a test').click()
  await expect(field(page, 'email')).toHaveAttribute('required')
  await inspector(page)('test-address')
  await field(page, 'email').fill('me@example.com')
  await field(page, 'Other values').fill('[12.5]')
  await button(page, 'Send test').click()
  await expect(dialog.getByRole('alert')).toContainText('Write the other values')
  await field(page, 'Other values').fill('{"total": 12.5}')
  await button(page, 'Send test').click()
  await expect(dialog.getByRole('status')).toContainText('Delivered')
  await button(page, 'Close').click()

  await openDestination(page, 'sms')
  await button(page, 'Send a test').click()
  await field(page, 'phone').fill('15550100')
  await button(page, 'Send test').click()
  await expect.poll(() => receiver.bodies).toEqual([{ to: 'me@example.com', total: 12.5 }, { to: '15550100' }])
})

test('a sync shows its warning, and does not count as the first event', async ({ page }) => {
  writeFileSync(test.info().outputPath('crm.csv'), 'id,Plan\nann,pro\n')
  await using node = await new Node().start('--sync-directory', `exports=${test.info().outputDir}`)
  node.apply(`- {audience: pros, when: {trait: plan, eq: pro}}
- {sync: crm, directory: exports, path: crm.csv, key: id}`)
  await createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  await openView(page, 'Sources')
  await link(page, 'crm').click()
  await button(page, 'Run now').click()
  await expect(page.getByRole('region', { name: 'Last run' })).toContainText(/"Plan" does not set .* under Edit/)
  await inspector(page)('source-warning')
  await openView(page, 'Sources')
  await expect(page.getByRole('row', { name: /^crm/ })).toContainText('Warning')

  await openView(page, 'Overview')
  await expect(page.getByText('No events received yet.')).toBeVisible()

  await page.goto(node.console + '#/start')
  await expect(page.getByRole('button', { name: 'Category interest' })).toBeVisible() // the traits have arrived
  const arrival = page.getByRole('region', { name: 'See the first event' })
  await expect(arrival).toContainText('Waiting for the first event')
  node.run('publish', 'bob', '{"event": "Viewed"}')
  await expect(arrival).toContainText('Events are arriving')
  await expect(arrival.getByRole('link')).toHaveText(['bob'])
})

test("the builder's warnings name its controls", async ({ page }) => {
  await using node = await new Node().start()
  node.apply(`- ${order}`)
  await page.goto(node.console + '#/edit')
  for (const [definition, advice] of [
    ['when: {event: A}, hold_for: 2h', 'longer than the 2h delay'],
    ['when: {none: [{event: A, within: 7d}]}', 'Every new visitor would enter'],
    ['when: {all: [{trait: a, eq: 1}, {none: [{event: A}]}]}', 'only during their visit'],
    ['when: {sequence: [{event: A}, {absent: B, for: 2h}]}', 'Set how long it matches'],
    ['when: {sequence: [{event: A}, {event: B, within: 2d}]}', 'for the whole sequence'],
    ['when: {event: A, within: 1d}, hold_for: 2h, carry: {n: {event: A}}', 'is empty after a visit'],
    ['scope: order, when: {event: Order Completed}', 'after the order’s last event'],
  ]) {
    await page.getByRole('textbox', { name: 'YAML' }).fill(`{audience: a, ${definition}}`)
    await expect(page.locator('.sentence')).toContainText(advice!)
    await expect(page.locator('.sentence')).not.toContainText(/transitions|hold_for|within:/)
  }
  await inspector(page)('builder-warning')
})

test("a customer's page has their name, their own orders and the messages about those", async ({ page }) => {
  await using receiver = await startReceiver()
  await using node = await new Node().start('--destination-allow-private', receiver.host)
  node.apply(`- ${order}
- {audience: subscribed, when: {all: [{trait: newsletter, eq: true}, {trait: last_name, exists: true}]}}
- {audience: review, scope: order, when: {event: Order Completed, within: 7d}}
- {destination: mail, audience: review, mode: trigger, url: "http://${receiver.host}/"}`)
  const send = (userId: string, call: object) =>
    publish(node.nats, `events.${userId}`, JSON.stringify({ userId, ...call }))
  const buy = (user: string, id: number) =>
    send(user, { type: 'track', event: 'Order Completed', properties: { order_id: id } })
  await buy('bob', 1)
  await expect.poll(() => receiver.bodies).toHaveLength(1)
  await send('ann', { type: 'identify', traits: { first_name: 'Ann', last_name: 'Lee', newsletter: true } })
  for (let id = 1; id <= 22; id++) await buy('ann', id)
  await expect.poll(() => receiver.bodies).toHaveLength(22)

  await page.goto(node.console + '#/people/ann')
  const orders = page.getByRole('region', { name: 'Orders' }).getByRole('link')
  const messages = page.getByRole('region', { name: 'Deliveries' }).getByRole('listitem')
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('Ann Lee ann')
  await expect(page.getByRole('region', { name: 'Explanation' })).toContainText('Found: Lee. Looking for: any value.')
  await expect(page.getByText('Found: true.', { exact: true })).toBeVisible()
  await expect(orders).toHaveCount(20)
  await expect(messages).toHaveCount(8)
  await inspector(page)('customer-orders')
  await button(page, 'Page 1 of 2 ›').click()
  await expect(orders).toHaveText([/^order:2 /]) // the first order remains Bob's
  await expect(messages).toHaveText([/Delivered\s+mail.*about order:2\b/s])
  await orders.click()
  await expect(page.getByText('Belongs to ann.')).toBeVisible()
})

test('a long list reads the funnels of the rows in sight that have a destination', async ({ page }) => {
  await using receiver = await startReceiver()
  await using node = await new Node().start('--destination-allow-private', receiver.host)
  const audiences = Array.from({ length: 500 }, (_, i) => `- {audience: a${100 + i}, when: {event: E${i}}}`)
  const destinations = ['a100', 'a599'].map(
    (key) => `- {destination: ${key}, audience: ${key}, url: "http://${receiver.host}/"}`,
  )
  node.apply([...audiences, ...destinations].join('\n'))
  node.run('publish', 'ann', '{"event": "E0"}')
  const read = new Set<string>()
  page.on('request', (request) => {
    const key = /audiences\/(\w+)\/funnel/.exec(request.url())?.[1]
    if (key) read.add(key)
  })
  const results = (key: string) => page.locator(`[data-audience=${key}] .result`)
  await page.goto(node.console + '#/audiences')
  await expect(results('a100')).toHaveText(['1', 'no goal'])
  await expect(results('a101')).toHaveText(['–', '–'])
  await inspector(page)('audiences-dense')
  expect([...read]).toEqual(['a100'])
  await field(page, 'Filter audiences by name').fill('a599')
  await expect(results('a599')).toHaveText(['0', 'no goal'])
})
