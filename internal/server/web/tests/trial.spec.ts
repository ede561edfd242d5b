import { expect, test } from '@playwright/test'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { inspector } from './accessible'
import { age } from './aged'
import { Node } from './node'
import * as build from './steps/builder'
import { button, field } from './steps/operate'

interface KlaviyoEvent {
  data: { attributes: { profile: { data: { attributes: object } }; properties: object } }
}

test('a test has examples of the site’s shapes, and the traits that the menu offers', async ({ page }) => {
  const received: { profile: object; properties: object }[] = []
  await using klaviyo = createServer(async (request, response) => {
    const { profile, properties } = ((await json(request)) as KlaviyoEvent).data.attributes
    received.push({ profile: profile.data.attributes, properties })
    response.writeHead(202).end()
  })
  await once(klaviyo.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${(klaviyo.address() as AddressInfo).port}`
  process.env.TRIAL_KEY = 'pk_stand_in'
  const secret = ['--destination-secret', `TRIAL_KEY=http://${host}`]
  await using node = await new Node().start('--destination-allow-private', host, ...secret)
  node.apply(`{channel: email, to: klaviyo, url: 'http://${host}', credentials: '\${TRIAL_KEY}', address: {trait: email},
    consent: none, test_addresses: [qa@example.com, me@example.com]}`)
  const product = { product_id: 7, name: 'Hat', price: 20.5, quantity: 3 }
  node.run('publish', 'ann', '--traits', JSON.stringify({ email: 'ann@example.com', lastName: 'Private', level: 4 }))
  for (const event of ['Product Added', 'Product Removed', 'Order Completed']) {
    node.run('publish', 'ann', JSON.stringify({ event, properties: product }))
  }
  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  const inspect = inspector(page)

  async function addField(number: number, name: string) {
    await button(page, 'Add field').click()
    await field(page, `Field ${number} source`).selectOption(`Recipient: ${name}`)
    await expect(field(page, `Field ${number} name`)).toHaveValue(`properties.${name}`)
  }
  async function send() {
    await button(page, 'Send test').click()
    await expect(page.getByRole('dialog').getByRole('status')).toContainText('Delivered')
    await button(page, 'Close').click()
    return received.at(-1)
  }

  await test.step('before the launch', async () => {
    await page.goto(`${node.console}#/launch`)
    await field(page, 'Start from').selectOption('Abandoned cart')
    await field(page, 'Channel').selectOption('email')
    await addField(3, 'last_name')
    await button(page, 'Send a test').click()
    await expect(field(page, 'last_name')).toHaveValue('Example')
    await inspect('examples')
    const sent = await send()
    expect(sent?.profile).toEqual({ email: 'qa@example.com' })
    expect(sent?.properties).toMatchObject({
      last_name: 'Example',
      cart: [
        { id: '999000002', name: 'Wool socks', price: 18.25, quantity: 2 },
        { id: '999000001', name: 'Canvas bag', price: 49.5, quantity: 1 },
      ],
    })
    await button(page, 'Launch').click()
    await expect(page.getByTestId('state')).toHaveText('Running')
    await expect(page.getByRole('region', { name: 'Message' })).toContainText('Recipient: last_name')
  })

  await test.step('in an edit, with changed examples', async () => {
    await page.getByRole('link', { name: 'Edit', exact: true }).click()
    await expect(field(page, 'Field 3 source')).toHaveValue('user.?last_name')
    await addField(4, 'level')
    await button(page, 'Send a test').click()
    await field(page, 'Send to').selectOption('me@example.com')
    await field(page, 'cart').fill('')
    await field(page, 'level').fill('nine')
    await button(page, 'Send test').click()
    await expect(page.getByRole('dialog').getByRole('alert')).toContainText('Write level as JSON')
    await field(page, 'level').fill('9')
    const sent = await send()
    expect(sent?.profile).toEqual({ email: 'me@example.com' })
    expect(sent?.properties).toMatchObject({ level: 9 })
    expect(sent?.properties).not.toHaveProperty('cart')
    await page
      .getByRole('region', { name: 'Draft' })
      .getByRole('button', { name: /^Apply/ })
      .click()
    await expect
      .poll(() => node.run('destinations', 'test', 'abandoned-cart', '--dry-run'))
      .toMatch(/"last_name":"Example","level":1,/)
  })
})

test('templates and the menu have the traits that are older than the log', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(`- {channel: email, url: 'https://example.com/send', address: {trait: email}, consent: none}
- {entity: account, groups: true}
- {audience: pro, scope: account, when: {trait: tier, eq: pro}}`)
  node.run('publish', 'ann', '--traits', JSON.stringify({ email: 'ann@example.com', firstName: 'Ann', level: 4 }))
  node.run('publish', 'account:acme', '--traits', '{"tier": "pro"}')
  // A log keeps its last message.
  for (const key of ['ann', 'account:acme']) node.run('publish', key, '{"event": "Product Added"}')
  await expect.poll(() => node.run('members', 'pro')).toContain('acme')
  await age(node, async () => {
    await node.program.stop()
    await node.start()
  })
  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))

  await page.goto(`${node.console}#/launch`)
  await field(page, 'Start from').selectOption('Abandoned checkout')
  await field(page, 'Channel').selectOption('email')
  await expect(page.getByRole('region', { name: 'Definition' })).toContainText('firstName')
  await button(page, 'Add field').click()
  const source = page.getByLabel(/^Field \d+ source$/).last()
  const offered = ['email', 'first_name', 'level'].map((name) => `Recipient: ${name}`)
  await expect(source.getByRole('option', { name: 'Recipient:' })).toHaveText(offered)
  await source.selectOption('Recipient: level')
  await button(page, 'Launch').click()
  await expect(page.getByTestId('state')).toHaveText('Running')
  expect(node.run('get', 'attribute:level')).toContain('trait: level')
})

test('a lift report leaves out staff, and says when a formula gave no amount', async ({ page }) => {
  await using node = await new Node().start()
  const formula = `properties.total * {'EUR': 1.0, 'USD': 0.5}[properties.currency]`
  node.apply(`- {audience: staff, name: Staff, when: {trait: staff, eq: true}}
- {audience: offer, when: {event: Viewed}, goal: {event: Bought, within: 1d, sum: {formula: "${formula}"}}}`)
  const hire = (user: string) => node.run('publish', user, '--traits', '{"staff": true}')
  hire('ann')
  for (const user of ['ann', 'bob', 'cy']) node.run('publish', user, '{"event": "Viewed"}')
  hire('bob')
  node.run('publish', 'cy', '{"event": "Bought", "properties": {"total": 900, "currency": "JPY"}}')
  await expect.poll(() => node.run('inspect', 'cy', '--json')).toContain('formulaFailures')
  await expect.poll(() => node.run('members', 'staff')).toContain('bob')
  await node.program.stop() // which saves the users
  await node.start()
  await expect.poll(() => node.run('lift', 'offer', '--exclude', 'staff')).toMatch(/staff: 1 treated.*amount for 1 /s)

  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  await page.goto(`${node.console}#/lift/offer`)
  const enrolled = page.getByRole('row', { name: /^Enrolled/ }).getByRole('cell')
  await expect(enrolled).toHaveText('3')
  await page.getByLabel('Leave out').selectOption('Staff')
  await expect(enrolled).toHaveText('2')
  await expect(page.getByTestId('excluded')).toContainText(/Staff: 1 treated.*entered the campaign: 1\./s)
  await expect(page.getByRole('region', { name: 'Result' })).toContainText('The revenue is incomplete')
  await inspector(page)('lift-excluded')

  await page.goto(`${node.console}#/edit/offer`)
  await expect(page.getByText(`and the revenue is the formula ${formula}`)).toBeVisible()
})
