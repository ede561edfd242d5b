// The steps of docs/sale.md. `make pictures` also runs them, for the guide's picture.

import { expect, type Page, test } from '@playwright/test'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { announced, announcementProblem, maxAgeOf } from '../src/console/campaign/dates'
import { adviceWithOriginal, effectiveDates, effectiveHours } from '../src/console/campaign/effective'
import { advisesSkip } from '../src/console/campaign/restored'
import type { Channel } from '../src/console/destinations/channel'
import type { Dates } from '../src/console/timing/dates'
import { inspector } from './accessible'
import { Clock } from './clock'
import { Node, publish } from './node'
import { startReceiver } from './receiver'
import * as build from './steps/builder'
import { button, field, link, openView, search } from './steps/operate'

const pictures = process.env.PICTURES
test.use({ timezoneId: 'Europe/Paris', locale: 'en-GB', deviceScaleFactor: pictures ? 2 : 1, actionTimeout: 60_000 })

// In January, Paris is 1 hour ahead of UTC, Tokyo 9 ahead, and New York 5 behind.
const year = new Date().getFullYear() + 1
const january = (day: number) => `${year}-01-${day}`
const utc = (day: number, time: string) => Date.parse(`${january(day)}T${time}Z`)

const zones = { paris: 'Europe/Paris', york: 'America/New_York', tokyo: 'Asia/Tokyo', kyoto: 'Asia/Tokyo', nowhere: '' }
const guest = 'guest-0123456789abcdef'
const [sale, drop, reminder] = ['Announcement for Winter sale', 'Price drop', 'Abandoned checkout']

/** One campaign outlasts a night, and one does not. */
const existing = (host: string) => `consent: newsletter
---
{channel: email, url: "http://${host}/send", address: {trait: email}, consent: newsletter}
---
{audience: wish, public: false, when: {event: Wished, within: 3d}}
---
{destination: wish, audience: wish, channel: email}
---
{audience: help, public: false, when: {event: Search Failed, within: 2h}}
---
{destination: help, audience: help, channel: email}
`

const region = (page: Page, name: string) => page.getByRole('region', { name, exact: true })
const timing = (page: Page) => page.getByRole('group', { name: 'Dates and hours' })
const messages = (id: string, ...campaigns: string[]) =>
  campaigns.map((campaign) => ({ to: `${id}@example.com`, campaign }))
const track = (userId: string, event: string, properties = {}) => ({ type: 'track', userId, event, properties })
const view = (id: string, product_id: string, price: number) => track(id, 'Product Viewed', { product_id, price })

async function confirmAnnouncement(page: Page, recipients: number, destination: string) {
  const dialog = page.getByRole('dialog', { name: 'Schedule the announcement?' })
  await expect(dialog).toContainText(`about ${recipients} recipient`)
  await expect(dialog).toContainText(`It is sent by ${destination}, on the channel email.`)
  await button(page, 'Schedule').click()
  await expect(dialog).toBeHidden()
  await expect(page.getByTestId('state')).toHaveText('Scheduled')
}

test('a sale starts and ends on time, and no message arrives at night', async ({ page }) => {
  test.setTimeout(900_000) // the clock's build may have to compile everything
  using clock = new Clock()
  await using receiver = await startReceiver()
  const flags = ['--gateway', '127.0.0.1:0', '--destination-allow-private', receiver.host]
  clock.set(utc(20, '12:00'))
  await page.clock.setSystemTime(utc(20, '12:00'))
  await using node = await new Node().start(...flags)
  const writeKey = /public_\S+/.exec(node.run('keys', 'create', 'shop', '--public'))![0]
  const gateway = () => node.program.line(/^ +events +(\S+)/)
  const inspect = inspector(page)
  let snippet = ''

  async function skipTo(time: number) {
    await page.goto('about:blank')
    await node.program.stop()
    clock.set(time)
    await page.clock.setSystemTime(time)
    await node.start(...flags)
    await publish(node.nats, '$KV.usher_partitions.intake', '{}') // or the skip counts as an outage, which delays reminders
  }
  async function send(...batch: object[]) {
    await expect(await page.request.post(`${await gateway()}/v1/batch`, { data: { writeKey, batch } })).toBeOK()
  }

  await test.step('customers in three zones have viewed products', async () => {
    node.apply(existing(receiver.host))
    const file = join(node.data, 'customers.csv')
    const rows = Object.keys(zones).map((id) => `${id},${id}@example.com,true`)
    writeFileSync(file, ['id,email,newsletter', ...rows, 'declines,declines@example.com,false'].join('\n'))
    node.run('sync', file, '--key', 'id', '--state', join(node.data, 'sync-state'))
    await send(
      ...Object.entries(zones).map(([userId, timezone]) => ({ type: 'identify', userId, context: { timezone } })),
      ...['paris', 'tokyo', 'kyoto', 'declines'].map((id) => view(id, 'boot', 99)),
      view('york', 'hat', 99),
      view('nowhere', 'boot', 79),
      { ...view('', 'hat', 99), userId: undefined, anonymousId: guest },
      track('stranger', 'Checkout Started'),
      track('stranger', 'Order Completed'),
    )
    await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  })

  await test.step('1. set sending hours', async () => {
    await openView(page, 'Destinations')
    await link(page, 'email').click()
    await field(page, 'Set sending hours').check()
    await button(page, 'Save').click()
    const dialog = page.getByRole('dialog')
    await expect(field(page, 'Update wish')).toBeChecked()
    await expect(dialog).toContainText('help: Its rule can stop matching before the sending hours begin')
    await expect(dialog.getByRole('button', { name: 'Save' })).toBeVisible()
    await inspect('sale-hours')
    await dialog.getByRole('button', { name: 'Save' }).click()
    await expect(region(page, 'Channels')).toContainText('Sending hours: from 09:00 to 21:00')
    expect(node.run('get', 'wish')).toContain('enter_during')
    expect(node.run('get', 'help')).not.toContain('enter_during')
  })

  await test.step('2. schedule the banner', async () => {
    await build.newAudience(page, 'Winter sale')
    await build.click(page, 'performed an event', 'Product Viewed')
    await build.click(page, 'in this session')
    await build.setDuration(page, '30 days')
    await build.click(page, 'start and end dates')
    await field(page, 'Start date').fill(january(20))
    await field(page, 'Start time').fill('13:45')
    await field(page, 'End date').fill(january(22))
    await build.click(page, 'Done')
    await page.getByRole('switch', { name: 'Visible to browsers' }).check()
    // A real backfill ends too soon, so the node is asked for an audience that it lacks.
    await page.route('**/v1/members', (route) => route.continue({ postData: { audience: 'not-yet' } }))
    await build.applyDraft(page)
    await expect(page.getByText('Usher is preparing this audience')).toBeVisible()
    await expect(page.getByText('no such audience')).toHaveCount(0)
    await page.unrouteAll()
    await expect(page.getByTestId('state')).toHaveText('Scheduled')
    await expect(region(page, 'Members')).toContainText('0 users')
    await expect(region(page, 'Funnel')).toHaveCount(0)
    snippet = await build.copySnippet(page)
    await inspect('sale-banner')
  })

  await test.step('3. announce it', async () => {
    const banner = node.run('get', 'winter-sale')
    await link(page, 'Announce').click()
    await expect(field(page, 'End date')).toHaveValue(january(22))
    await expect(region(page, 'Reach')).toContainText(
      '20% of them (1) is unknown. For them, Usher uses Europe/Paris time.',
    )
    await page.emulateMedia({ colorScheme: 'light' })
    if (pictures) await page.screenshot({ path: `${pictures}/console-sale-light.png`, fullPage: true })
    await inspect('sale-announcement')
    await field(page, 'End date').fill(january(25))
    await expect(timing(page)).toContainText(/until the end of 22 Jan.*later end has no effect/s)
    await field(page, 'End date').fill(january(22))
    await field(page, 'Start time').fill('13:04')
    await expect(page.getByText('The earliest start is in five minutes')).toBeVisible()
    await expect(button(page, 'Launch')).toBeDisabled()
    await field(page, 'Start time').fill('13:45')
    await button(page, 'Launch').click()
    await confirmAnnouncement(page, 5, 'announcement-for-winter-sale')
    expect(node.run('get', 'destination/announcement-for-winter-sale')).toContain('max_age: 2d11h')
    expect(node.run('get', 'winter-sale')).toBe(banner)
  })

  await test.step('4. announce a price drop', async () => {
    await page.goto(`${node.console}#/launch`)
    await page.getByRole('button', { name: drop }).click()
    await page.getByRole('button', { name: /^product_id is/ }).click()
    await build.click(page, 'boot')
    await page.getByRole('button', { name: /^price is greater than/ }).click()
    await field(page, 'Value').fill('79')
    await build.click(page, 'Done')
    await expect(page.getByText('An announcement needs an end')).toBeVisible()
    await field(page, 'Start time').fill('13:45')
    await field(page, 'End date').fill(january(21))
    await expect(region(page, 'Reach').getByRole('definition')).toHaveText('3')
    await button(page, 'Launch').click()
    await expect(button(page, 'Schedule')).toBeVisible()
    await inspect('sale-price-drop')
    await confirmAnnouncement(page, 3, 'price-drop')
  })

  await test.step('5. remind those who do not order', async () => {
    await page.goto(`${node.console}#/launch`)
    await page.getByRole('button', { name: reminder }).click()
    await button(page, 'Launch').click()
    await expect(page.getByTestId('state')).toHaveText('Running')
    expect(node.run('get', 'abandoned-checkout')).toContain('enter_during')
    await send(...['paris', 'york', 'tokyo', 'kyoto'].map((id) => track(id, 'Checkout Started')))
    await send(track('tokyo', 'Search Failed'))
    await openView(page, 'Campaigns')
    await expect(page.locator('[data-campaign=price-drop]')).toContainText(
      `Starts 20 Jan ${year}, 13:45 (Europe/Paris time)`,
    )
    await inspect('sale-campaigns')
    await receiver.receives()
  })

  await test.step('at the start, it is day only in Paris', async () => {
    const priceDrop = node.run('get', 'price-drop')
    node.apply(`${priceDrop}\nstatus: paused`) // so it misses its start
    await skipTo(utc(20, '13:20'))
    await receiver.receives(...messages('paris', sale, reminder), ...messages('nowhere', sale))
    node.apply(`${priceDrop}\nstatus: active`)
    const client = `<script src="${await gateway()}/v1/usher.js?writeKey=${writeKey}"></script>
      <script>usher.connect({ anonymousId: "${guest}" })</script>`
    const site = await build.visitSite(page, client + snippet, '/')
    await expect(site.getByText('Your offer')).toBeVisible()
    await site.close()
  })

  await test.step('the console says who waits for the morning', async () => {
    await page.goto(`${node.console}#/audiences/announcement-for-winter-sale`)
    await expect(region(page, 'Funnel')).toContainText('Not entered yet: about 3 users')
    await expect(region(page, 'Message')).toContainText('gets the message once')
    await expect(page.getByText(/2[23] Jan/)).toHaveCount(1)
    await expect(page.getByText('09:00 to 21:00')).toHaveCount(1)
    await expect(timing(page).getByRole('link')).toHaveText(['Winter sale', 'email'])
    await inspect('sale-waiting')
    await page.goto(`${node.console}#/audiences/help`)
    await expect(page.getByRole('row', { name: /^Waiting/ }).getByRole('cell')).toHaveText('1')
    await button(page, 'Pause').click()
    await button(page, 'Resume').click()
    const dialog = page.getByRole('dialog')
    await dialog.getByRole('checkbox').check()
    await expect(dialog).toContainText(/Up to 1 message is waiting.*Skipping also drops the 1 message/s)
    await inspect('sale-resume')
    await dialog.getByRole('checkbox').uncheck()
    await dialog.getByRole('button', { name: 'Resume' }).click()
    await link(page, 'Delivery log').click()
    await expect(page.getByTestId('awaiting-hours')).toHaveText('1')
    await search(page, 'tokyo')
    await expect(region(page, 'Deliveries')).toContainText(`waits until 21 Jan ${year}, 09:00 (Asia/Tokyo time)`)
    await expect(region(page, 'Messages')).toContainText('21 Jan 01:00:00 GMT+1')
    await inspect('sale-person')
  })

  await test.step('an announcement that missed its start gets new dates', async () => {
    await page.goto(`${node.console}#/audiences/price-drop`)
    await expect(button(page, 'Choose a new start')).toBeVisible()
    await inspect('sale-missed')
    await button(page, 'Choose a new start').click()
    await page.getByRole('button', { name: /^from 20 Jan/ }).click()
    await field(page, 'End date').fill(january(22))
    await build.click(page, 'Done')
    await page.getByRole('button', { name: /^Apply as/ }).click()
    await page.getByRole('button', { name: 'Apply anyway' }).click()
    await confirmAnnouncement(page, 4, 'price-drop')
    expect(node.run('get', 'destination/price-drop')).toContain('max_age: 2d10h')
  })

  await test.step('each morning brings the messages that no order has cancelled', async () => {
    await send(track('kyoto', 'Order Completed'))
    await receiver.receives()
    await skipTo(utc(20, '14:01'))
    await receiver.receives(...messages('paris', drop), ...messages('york', sale, reminder))
    await skipTo(utc(21, '00:01'))
    await receiver.receives(...messages('tokyo', sale, drop, reminder), ...messages('kyoto', sale))
  })

  await test.step('the sale ends', async () => {
    await skipTo(utc(22, '23:01'))
    await page.goto(`${node.console}#/campaigns`)
    await field(page, 'Name').fill('ada')
    await field(page, 'Password').fill(build.password)
    await button(page, 'Sign in').click()
    await expect(page.getByTestId('state')).toHaveText(['Running', 'Running', 'Running', 'Ended', 'Ended'])
    await openView(page, 'Audiences')
    await expect(page.locator('[data-audience=winter-sale]')).toContainText('Ended')
    await expect(page.locator('[data-audience=winter-sale] .size')).toHaveText('0')
    await receiver.receives()
  })
})

test('an announcement needs an end and five minutes, except for the dates that an edit keeps', () => {
  const now = Date.parse('2027-11-26T10:00Z')
  const at = (time: string, end?: string): Dates => ({ start: `2027-11-26T${time}`, end, announce: true })
  const end = '2027-11-27'
  const cases: [dates: Dates, stored: Dates, problem: RegExp][] = [
    [at('10:05', end), {}, /^$/],
    [at('10:04', end), {}, /earliest start .* 10:05 \(UTC\)/],
    [at('10:05'), {}, /needs an end/],
    [at('09:00', '2027-11-30'), at('09:00', end), /^$/],
    [{ ...at('09:00', end), tz: 'Europe/Paris' }, at('09:00', end), /earliest start/],
    [at('09:00'), at('09:00', end), /needs an end/],
    [at('09:00'), at('09:00'), /^$/],
    [{ start: '2020-01-01' }, {}, /^$/],
  ]
  for (const [dates, stored, problem] of cases) {
    expect.soft(announcementProblem(dates, now, stored), JSON.stringify([dates, stored])).toMatch(problem)
  }
  expect(announced({ start: '2027-11-01', end }, now)).toEqual(at('10:10', end))
  expect(maxAgeOf({ start: '2027-10-31', end: '2027-10-31', tz: 'Europe/Paris', announce: true })).toBe('25h')
})

test('a follower runs only within the dates of the audiences that it follows', () => {
  const dates = (own: Dates, ...originals: Dates[]) =>
    effectiveDates(
      { schedule: own },
      originals.map((schedule, i) => ({ audience: `a${i}`, schedule })),
    )
  const [first, third, fifth] = ['2027-01-01', '2027-01-03', '2027-01-05']
  const text = 'until the end of 3 Jan 2027 (UTC)'
  expect(dates({}, {})).toEqual({ text: '', cutShort: false })
  expect(dates({ end: third }, { end: fifth })).toEqual({ text, cutShort: false })
  expect(dates({ end: third }, { end: third })).toEqual({ text, endsWith: 'a0', cutShort: false })
  expect(dates({}, { end: third })).toEqual({ text, endsWith: 'a0', cutShort: false })
  expect(dates({ end: fifth }, { start: first, tz: 'Asia/Tokyo' }, { end: third })).toEqual({
    text: `from 1 Jan 2027 (Asia/Tokyo time) ${text}`,
    startsWith: 'a0',
    endsWith: 'a1',
    cutShort: true,
  })
  expect(dates({ start: fifth }, { end: third }).text).toMatch(/^never/)
  expect(adviceWithOriginal('Choose a later end.', 'Sale')).toBe('Choose a later end, also for the audience Sale.')
})

test('equal hours are listed once, unless they are in an entity’s own zone', () => {
  const hours = { hour: { lt: 6 }, tz: { trait: 'timezone' } }
  const email: Channel = {
    channel: 'email',
    to: 'http',
    address: { trait: 'email' },
    consent: 'none',
    send_during: hours,
  }
  const texts = (scope?: string) => effectiveHours({ scope, enter_during: hours }, [], [email]).map((h) => h.text)
  const of = (whose: string) => `from 00:00 to 06:00 (each ${whose}’s time zone, or else UTC)`
  expect(texts()).toEqual([of('person')])
  expect(texts('account')).toEqual([of('account'), of('person')])
})

test('after a restore, Resume proposes to skip unless every message waits for a morning that is ahead', () => {
  const waitingUntil = '2027-01-21T09:00Z'
  const morning = Date.parse(waitingUntil)
  const idle = { restored: true, pending: 0 }
  const night = { ...idle, waiting: 30_000, waitingUntil }
  expect(advisesSkip([night, idle], morning - 1)).toBe(false)
  expect(advisesSkip([night], morning)).toBe(true)
  expect(advisesSkip([{ ...night, pending: 1 }], morning - 1)).toBe(true)
  expect(advisesSkip([idle], morning)).toBe(true)
  expect(advisesSkip([{ pending: 1 }], morning)).toBe(false)
})
