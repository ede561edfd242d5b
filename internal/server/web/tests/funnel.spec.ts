import { expect, type Page, test } from '@playwright/test'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { inspector } from './accessible'
import { Node } from './node'
import { watchInteractions } from './pace'
import * as build from './steps/builder'
import * as operate from './steps/operate'

const { button, field, link } = operate

const customers = Array.from({ length: 100_000 }, (_, i) => `c_${i}`)
// One customer in ten has no address, and one in ten has an address that the vendor refuses.
const emailOf = (id: string) => (id.endsWith('0') ? '' : `${id}@${id.endsWith('1') ? 'refused.' : ''}example.com`)
const earlier = customers.slice(2, 7)
const shoppers = customers.filter((_, i) => i % 333 === 332)
const buyers = shoppers.filter((_, i) => i % 3 === 0)
const guests = Array.from({ length: 30 }, (_, i) => `guest_${i}`)
const vendorKey = 'pk_stand_in'

interface KlaviyoEvent {
  data: { attributes: { profile: { data: { attributes: { email: string } } } } }
}

/** Starts a stand-in for Klaviyo's Create Event endpoint, which records the address of each request. */
async function startVendor() {
  const accepted: string[] = []
  const refused: string[] = []
  const server = createServer(async (request, response) => {
    const { email } = ((await json(request)) as KlaviyoEvent).data.attributes.profile.data.attributes
    if (request.url !== '/api/events') response.statusCode = 404
    else if (request.headers.authorization !== `Klaviyo-API-Key ${vendorKey}`) response.statusCode = 401
    else if (email.includes('@refused.')) {
      refused.push(email)
      response.statusCode = 400
    } else {
      accepted.push(email)
      response.statusCode = 202
    }
    response.end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  return { host, accepted, refused, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() }
}

/** Returns the numbers that the funnel shows, by label. */
async function readFunnel(page: Page): Promise<Record<string, number>> {
  const rows = await page.getByRole('region', { name: 'Funnel' }).getByRole('row').allInnerTexts()
  return Object.fromEntries(rows.map((row) => [row.split(/[\n\t]/)[0], Number(/(\d+)\s*$/.exec(row)?.[1])]))
}

test("among 100,000 synced customers, a campaign's funnel adds up to the vendor's numbers", async ({ page }) => {
  test.slow()
  await using vendor = await startVendor()
  await using node = await new Node().start('--gateway', '127.0.0.1:0', '--destination-allow-private', vendor.host)
  const gateway = await node.program.line(/^ +events +(\S+)/)
  const file = join(node.data, 'customers.csv')
  writeFileSync(file, ['id,email', ...customers.map((id) => `${id},${emailOf(id)}`)].join('\n'))
  node.run('sync', file, '--key', 'id', '--state', join(node.data, 'sync-state'))
  const inspect = inspector(page)
  const reportInteractions = await watchInteractions(page)
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))

  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  const writeKey = await build.createWriteKey(page)
  async function track(event: string, ids: string[], as = 'userId') {
    const batch = ids.map((id) => ({ type: 'track', event, [as]: id }))
    await expect(await page.request.post(`${gateway}/v1/batch`, { data: { writeKey, batch } })).toBeOK()
  }
  await track('Checkout Started', earlier)

  await build.newAudience(page, 'Checkout reminder')
  await build.click(page, 'performed an event', 'Checkout Started')
  await build.carry(page, 'email', 'a trait', 'email')
  await build.setHoldout(page, 20)
  await build.setGoal(page, 'Order Completed')
  await inspect('campaign-draft')
  await build.applyDraft(page)
  const members = page.getByRole('region', { name: 'Members' })
  await expect(members.getByRole('listitem').getByRole('link')).toHaveText(earlier)

  await page.getByRole('region', { name: 'Destinations' }).getByRole('link', { name: 'Send to a destination' }).click()
  await field(page, 'Name').fill('klaviyo')
  await field(page, 'Send to').selectOption('klaviyo')
  await field(page, 'URL').fill(`http://${vendor.host}`)
  await operate.storeSecret(page, vendorKey)
  await button(page, 'Create destination').click() // refused until a mode is chosen
  await expect(field(page, 'Mode')).toBeFocused()
  await expect(field(page, 'Mode')).toHaveValue('')
  await field(page, 'Mode').selectOption('trigger')
  await page.getByLabel('Skip anonymous users').check()
  await button(page, 'Add field').click()
  await field(page, 'Field 1 name').fill('profile.email')
  await field(page, 'Field 1 source').selectOption({ label: 'Carried: email' })
  await operate.createDestination(page)

  await track('Checkout Started', shoppers)
  await track('Checkout Started', guests, 'anonymousId')
  await track('Order Completed', buyers)
  await expect(page.getByRole('region', { name: 'Outcomes over time' }).getByRole('img')).toBeVisible()
  await inspect('campaign-destination')

  await operate.openView(page, 'Users')
  await field(page, 'Indexed traits').fill('email')
  await button(page, 'Save').click()
  await expect(page.getByText('Addresses are searched in: email.')).toBeVisible()
  await inspect('find')
  await expect.poll(() => vendor.accepted.length).toBeGreaterThan(0)
  const address = vendor.accepted[0]!
  await operate.search(page, address.toUpperCase())
  await expect(page).toHaveURL(new RegExp(`#/people/${address.split('@')[0]}$`))
  await expect(page.getByRole('region', { name: 'Deliveries' })).toContainText(/Delivered\s+klaviyo/)
  await inspect('customer')

  await operate.openView(page, 'Audiences')
  await link(page, 'Checkout reminder').click()
  await members.getByText('Choose traits').click()
  await members.getByRole('checkbox', { name: 'email' }).check()
  await expect(members).toContainText('@example.com')
  const everybody = [...earlier, ...shoppers, ...guests]
  const refreshed = () =>
    expect.poll(
      async () => {
        await button(page, 'Refresh').click()
        return readFunnel(page)
      },
      { timeout: 180_000, intervals: [3000] }, // holdouts and conversions wait for a snapshot
    )
  await refreshed().toMatchObject({ Entered: everybody.length })

  // Nobody exits, so a user who is not a member was held out.
  const treated = new Set(node.run('members', 'checkout-reminder').match(/^(c|guest)_\d+/gm))
  const addresses = shoppers.filter((id) => treated.has(id)).map(emailOf)
  await expect.poll(() => [...vendor.accepted, ...vendor.refused].sort()).toEqual(addresses.filter(Boolean).sort())
  const stages = {
    'Held out': everybody.length - treated.size,
    'Not sent': earlier.length,
    Skipped: guests.filter((id) => treated.has(id)).length,
    'Missing an address': addresses.filter((email) => !email).length,
    Failed: vendor.refused.length,
    Delivered: vendor.accepted.length,
  }
  expect(Object.values(stages)).not.toContain(0)
  await refreshed().toEqual({
    Entered: Object.values(stages).reduce((sum, n) => sum + n),
    ...stages,
    Converted: buyers.filter((id) => vendor.accepted.includes(emailOf(id))).length,
  })
  await inspect('campaign')
  await reportInteractions()

  const enrolled = treated.size - earlier.length
  await link(page, 'Lift report').click()
  await expect(page.getByRole('region', { name: 'Arms' })).toContainText(`${stages.Delivered} of ${enrolled} treated`)
  await expect(page.getByRole('region', { name: 'Result' })).toContainText(
    new RegExp(`diluted.* ${enrolled - stages.Delivered} of the ${enrolled} treated`),
  )
  await operate.openView(page, 'Audiences')
  await expect(page.locator('[data-audience=checkout-reminder] .result')).toHaveText(
    [String(stages.Delivered), String(buyers.filter((id) => vendor.accepted.includes(emailOf(id))).length)],
    { timeout: 180_000 },
  )
  await inspect('audiences')
  expect(errors).toEqual([])
})
