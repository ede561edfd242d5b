import { expect, test } from '@playwright/test'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { Schemas } from '../src/console/api'
import { inspector } from './accessible'
import { age } from './aged'
import { Node } from './node'
import * as build from './steps/builder'

const timeZone = 'Asia/Kolkata'
test.use({ timezoneId: timeZone })

/** Starts an endpoint that accepts every address but one. */
async function startVendor() {
  const server = createServer(async (request, response) => {
    response.writeHead(JSON.parse(await text(request)).to === 'refused@example.com' ? 400 : 200).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  return { host, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() }
}

const campaigns = (host: string) => `channel: email
url: http://${host}/
address: {trait: email}
consent: none
---
{entity: order, id: order_id, events: ["Order *"], owned: true, created_by: Order Completed}
---
{audience: checkout, name: Checkout, when: {event: Checkout Started, since: Order Completed, within: 1d}, hold_for: 1h}
---
{audience: welcome, name: Welcome, when: {event: Signed Up, within: 1d}}
---
audience: review
name: Review
scope: order
when:
  all:
    - {sequence: [{event: Order Fulfilled}, {absent: Order Refunded, for: 14d}], within: lifetime, lasts: 1d}
    - none: [{event: Order Refunded, within: 90d}]
---
${['checkout', 'review', 'welcome'].map((name) => `{destination: ${name}, audience: ${name}, channel: email}`).join('\n---\n')}`

test('a marketer reads why a message was not sent, and edits a wait without warnings', async ({ page }) => {
  test.slow()
  await using vendor = await startVendor()
  const flags = ['--destination-allow-private', vendor.host]
  await using node = await new Node().start(...flags)
  node.apply(campaigns(vendor.host))
  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  const send = (key: string, body: object) => node.run('publish', key, JSON.stringify(body))
  const ask = (key: string): Schemas['WhyAnswer'][] => JSON.parse(node.run('why', key, '--json')).answers
  const sentences = page.getByRole('region', { name: 'Messages' }).locator('.answer')
  async function open(key: string, expected: RegExp[]) {
    await page.goto(`${node.console}#/people/${encodeURIComponent(key)}`)
    await expect(sentences).toHaveText(expected)
  }
  const noOrder = /^No order is known to belong to this person\.$/
  const notSignedUp = /^No Signed Up is recorded/

  await test.step('a guest waits, signs in and orders', async () => {
    send('device', { type: 'track', event: 'Checkout Started', anonymousId: 'device' })
    await open('device', [/^Still waiting until .*: there is no verified address/, noOrder, notSignedUp])
    send('ann', { type: 'identify', anonymousId: 'device', userId: 'ann', traits: { email: 'ann@example.com' } })
    send('ann', { event: 'Order Completed', properties: { order_id: 'A' } })
    send('ann', { event: 'Signed Up' })
    const answers = [/^Order Completed at .*, before the message was due\.$/, /^No Order Fulfilled is/, /^Sent at /]
    await open('ann', answers)
    await inspector(page)('why')

    const [cancelled] = ask('ann')
    const at = new Date(cancelled!.parts.find((part) => part.at)!.at!)
    await expect(sentences.first()).toContainText(at.toLocaleTimeString('en-GB', { timeZone }))
    expect(cancelled!.sentence).toContain(at.toISOString().slice(11, 19) + ' UTC')
    expect(node.run('why', 'ann')).toMatch(/^checkout +ann +Order Completed at .*, before the message was due\.$/m)
    await open('device', [/^Signed in as ann,/, /^Signed in as ann,/, ...answers])
  })

  await test.step('a refused address, an order from before the launch and an unknown person', async () => {
    send('bob', { type: 'identify', traits: { email: 'refused@example.com' } })
    send('bob', { event: 'Signed Up' })
    await open('bob', [/^No Checkout Started is recorded/, noOrder, /^The vendor refused the message at /])
    await page.getByText('Details', { exact: true }).last().click()
    await expect(page.getByRole('region', { name: 'Messages' }).getByText(/responded 400/)).toBeVisible()
    send('courier', { event: 'Order Fulfilled', properties: { order_id: 'old' } })
    await open('order:old', [/^This order has no owner/])
    await open('old', [])
    await page.getByRole('link', { name: 'order old' }).click()
    await expect(sentences).toHaveText([/^This order has no owner/])
    expect(ask('nobody').map((a) => a.code)).toEqual(['no_record', 'no_record', 'no_record'])
  })

  await test.step('only an edit that needs more history mentions it', async () => {
    const definition = page.getByRole('region', { name: 'Definition' })
    const checked = page.waitForResponse('**/console/check')
    await page.goto(node.console + '#/edit/review')
    expect(await (await checked).text()).not.toContain('history')
    await build.click(page, '14 days')
    await build.setDuration(page, '7 days')
    await expect(page.getByRole('region', { name: 'Impact preview' })).toContainText('evaluated')
    await expect(definition).not.toContainText('usher import')
    expect(await page.locator('.cm-scroller').evaluate((pane) => pane.scrollWidth - pane.clientWidth)).toBe(0)

    await build.click(page, '90 days')
    await build.setDuration(page, '120 days')
    await expect(definition).toContainText('so orders with earlier ones can enter by mistake')
    await expect(definition.getByText('usher import --entity order')).toBeHidden()
    await definition.getByText('Technical details').click()
    await expect(definition.getByText('usher import --entity order')).toBeVisible()
    await inspector(page)('history-gap')
    await page.getByRole('button', { name: 'Discard' }).click()
  })

  await test.step('the limit of a sum is stated, except for a cart', async () => {
    node.apply(`audience: sums
when:
  all:
    - sum: {formula: '(event == "Removed" ? -1.0 : 1.0)'}
      of: [Added, Removed]
      within: 1h
      gt: 0
    - {sum: bytes, of: Uploaded, within: 7h, gt: 0}`)
    await page.goto(node.console + '#/edit/sums')
    const definition = page.getByRole('region', { name: 'Definition' })
    await expect(definition).toContainText('over 7h is exact up to')
    await expect(definition).not.toContainText('over 1h is exact up to')
  })

  await test.step('a purged log leaves the outcome, and says what is not known', async () => {
    await age(node, async () => {
      await node.program.stop()
      await node.start(...flags)
    })
    const unknown = /^No .* since .*, and what happened before that is not known\.$/
    await open('ann', [unknown, unknown, /^Sent at /])
  })
})
