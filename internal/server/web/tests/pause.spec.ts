import { expect, type Page, test } from '@playwright/test'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { inspector } from './accessible'
import { Node, publish } from './node'
import * as build from './steps/builder'
import { button, confirm, field, link, openDeliveryLog, openView } from './steps/operate'

const region = (page: Page, name: string) => page.getByRole('region', { name, exact: true })
const state = (page: Page) => page.getByTestId('state')
const listed = (page: Page, key: string) => page.locator(`[data-campaign="${key}"]`).getByTestId('state')

const rule = (key: string, more = '') => `audience: ${key}\nname: ${key}\nwhen: {event: ${key}, within: 1d}\n${more}`
const message = (key: string, subject: string) =>
  `destination: ${key}\naudience: ${key}\nchannel: email\nmap: {subject: ${subject}}\n`

/** Starts a node with the channel `email` and two campaigns, and a receiver that keeps "SUBJECT ADDRESS". */
async function startSite() {
  const received: string[] = []
  const server = createServer(async (request, response) => {
    const { subject, to } = (await json(request)) as { subject: string; to: string }
    if (to === 'refused') return response.writeHead(401).end()
    received.push(`${subject} ${to}`)
    response.end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const node = await new Node().start('--destination-allow-private', host)
  const channel = `{channel: email, url: 'http://${host}', address: {trait: email}, consent: none, test_addresses: [qa]}`
  node.apply([channel, rule('cart'), message('cart', 'Cart'), rule('trial'), message('trial', 'Trial')].join('\n---\n'))
  const expected: string[] = []
  return {
    node,
    enter(key: string, user: string) {
      node.run('publish', user, '--traits', JSON.stringify({ email: user }))
      node.run('publish', user, JSON.stringify({ event: key }))
    },
    /** Waits until it has exactly these messages and those of earlier calls. */
    async receives(...messages: string[]) {
      expected.push(...messages)
      await expect.poll(() => received).toEqual(expected)
    },
    async [Symbol.asyncDispose]() {
      await node[Symbol.asyncDispose]()
      await server[Symbol.asyncDispose]()
    },
  }
}

async function signIn(page: Page, node: Node, role: 'editor' | 'admin') {
  const password = node.run('accounts', 'create', role, `--${role}`).trim()
  await page.context().clearCookies()
  await page.goto('about:blank')
  await page.goto(node.console)
  await page.getByLabel('Name').fill(role)
  await page.getByLabel('Password').fill(password)
  await button(page, 'Sign in').click()
  await expect(page.getByRole('button', { name: new RegExp(`^${role}`) })).toBeVisible()
}

test('an editor changes and pauses a campaign on its page', async ({ page }) => {
  await using site = await startSite()
  const { node } = site
  const inspect = inspector(page)
  const errors: string[] = []
  page.on('pageerror', (error) => errors.push(error.message))
  const apply = () => region(page, 'Draft').getByRole('button', { name: /^Apply/ })
  await signIn(page, node, 'editor')
  await openView(page, 'Campaigns')
  await link(page, 'cart').click()
  await expect(state(page)).toHaveText('Running')
  await expect(region(page, 'Message')).toContainText('Cart')
  await expect(page.getByTestId('schedule')).toContainText('cart')
  await inspect('page')

  await test.step('Pause holds a message, and Resume sends it', async () => {
    await button(page, 'Pause').click()
    await expect(state(page)).toHaveText('Paused')
    await expect(page.getByTestId('meaning')).toContainText('wait up to 1 h')
    site.enter('cart', 'ann')
    await expect.poll(() => node.run('destinations', 'list')).toMatch(/cart +stored +paused +1 /)
    await site.receives()
    await openView(page, 'Campaigns')
    await expect(listed(page, 'cart')).toHaveText('Paused')
    await expect(listed(page, 'trial')).toHaveText('Running')
    await inspect('list')
    await openView(page, 'Audiences')
    await expect(link(page, '2 campaigns')).toBeVisible()
    await expect(link(page, 'cart')).toBeHidden()
    await button(page, 'Show them').click()
    await button(page, 'Paused 1').click()
    await expect(link(page, 'trial')).toBeHidden()
    await link(page, 'cart').click()
    await confirm(page, 'Resume', 'Resume')
    await site.receives('Cart ann')
  })

  await test.step('the pauses of the CLI are the same state, which one Resume ends', async () => {
    const file = join(node.data, 'paused.yaml')
    writeFileSync(file, rule('cart', 'status: paused'))
    node.run('apply', '--yes', file)
    await expect(page.getByTestId('meaning')).toContainText('get no message, not even later')
    await expect(state(page)).toHaveText('Paused')
    site.enter('cart', 'during')
    node.run('destinations', 'pause', 'cart')
    await page.reload()
    await expect(page.getByTestId('meaning')).toContainText('The rule is paused')
    await confirm(page, 'Resume', 'Resume')
    await expect(state(page)).toHaveText('Running')
    site.enter('cart', 'bob')
    await site.receives('Cart bob')
  })

  await test.step('the page and the list count the same messages, and no unsent entry, also on a phone', async () => {
    await page.setViewportSize({ width: 390, height: 900 })
    await expect(region(page, 'Results by day').getByRole('definition')).toHaveText(['2'])
    await expect(region(page, 'Results by day').getByRole('table')).toBeInViewport({ ratio: 1 })
    await expect(link(page, 'Campaigns')).toHaveAttribute('aria-current', 'page')
    await expect(button(page, 'Hour')).toBeHidden()
    await button(page, 'Show members over time').click()
    await expect(button(page, 'Hour')).toBeVisible()
    await openView(page, 'Campaigns')
    const figures = page.locator('[data-campaign=cart]').getByRole('cell')
    await expect(figures).toHaveText(['2', 'no goal'])
    await expect(figures.last()).toBeInViewport({ ratio: 0.99 })
    await page.setViewportSize({ width: 1440, height: 900 })
  })

  await test.step('the days add up to the total, and say where the records end', async () => {
    const days = Array.from({ length: 10 }, (_, i) => ({
      date: `2026-03-${10 + i}`,
      deliveries: 100 * i,
      converted: 0,
      unrecorded: i < 2 ? 5 : 0,
    }))
    const report = await (await page.request.get(new URL('v1/audiences/cart/funnel', node.console).href)).json()
    const older = { ...report, days, from: days[0]!.date, overall: { ...report.overall, deliveries: 4500 } }
    await page.route('**/cart/funnel', (route) => route.fulfill({ json: older }))
    await link(page, 'cart').click()
    const results = region(page, 'Results by day')
    await expect(results.getByRole('row')).toContainText([/19 Mar\s*900/, /13 Mar\s*300/, /Earlier\s*300/])
    await expect(results).toContainText('11 Mar, more may have been sent')
    await inspect('days')
    await button(page, 'Show 10 days').click()
    await expect(results.getByRole('row').last()).toHaveText(/10 Mar\s*≥ 0/)
    await page.unroute('**/cart/funnel')
  })

  await test.step('the old address of the message leads to the rule, and a wrong field is refused', async () => {
    await page.goto(node.console + '#/destinations/cart?edit')
    await expect(page).toHaveURL(/#\/edit\/cart$/)
    await field(page, 'Field 1 name').fill('to')
    await expect(page.getByRole('alert')).toContainText('only channel email can set "to"')
    await expect(apply()).toBeDisabled()
    await button(page, 'Discard').click()
    await expect(field(page, 'Field 1 name')).toHaveValue('subject')
  })

  await test.step('a concurrent change of the message stores neither rule nor message', async () => {
    await field(page, 'Field 1 value').fill('Mine')
    await button(page, '1 day').click()
    await build.setDuration(page, '2 days')
    await build.setHoldout(page, 20)
    await build.setGoal(page, 'Ordered')
    await expect(region(page, 'Draft')).toContainText('The message changes too.')
    await link(page, 'Stop editing').click()
    await link(page, 'Continue editing').click()
    await expect(field(page, 'Field 1 value')).toHaveValue('Mine')
    await expect(apply()).toBeEnabled()
    await inspect('editing')

    // The other change comes after the page's last look.
    const meanwhile = async (route: { continue(): Promise<void> }) => {
      node.apply(message('cart', 'Theirs'))
      await route.continue()
    }
    await page.route('**/console/change/apply', meanwhile, { times: 1 })
    await apply().click()
    await expect(region(page, 'Message conflict')).toContainText('Theirs')
    await expect(apply()).toBeDisabled()
    expect(node.run('get', 'cart')).not.toContain('holdout')
    await inspect('conflict')
  })

  await test.step('one Apply stores rule, holdout, goal and message', async () => {
    await button(page, 'Keep my message').click()
    await apply().click()
    await expect(region(page, 'Draft')).toBeHidden()
    expect(node.run('get', 'cart')).toMatch(/within: 2d.*holdout.*goal.*Ordered/s)
    expect(node.run('get', 'destination/cart')).toContain('Mine')

    await field(page, 'Field 1 value').fill('Last')
    await apply().click()
    await expect(page.getByText('The message is saved.')).toBeVisible()
    await link(page, 'Stop editing').click()
    await expect(region(page, 'Message')).toContainText('Last')
    await expect(link(page, 'Continue editing')).toBeHidden()
  })

  await test.step("an editor sees a channel's pause, and cannot end it", async () => {
    node.run('destinations', 'pause', 'channel/email')
    await expect(state(page)).toHaveText('Paused with its channel')
    await expect(button(page, 'Resume')).toBeHidden()
    await inspect('page-channel-paused')
    await link(page, 'email').click()
    await expect(region(page, 'Campaigns')).toContainText('has been paused since')
    await expect(button(page, 'Resume the channel')).toBeHidden()
    await page.goto(`${node.console}#/launch`)
    await field(page, 'Start from').selectOption('Welcome')
    await field(page, 'Channel').selectOption('email')
    await expect(page.getByText('The channel email is paused.')).toBeVisible()
  })
  expect(errors).toEqual([])
})

test('an administrator pauses a channel, and resumes it with or without what waits', async ({ page }) => {
  await using site = await startSite()
  const { node } = site
  const inspect = inspector(page)
  const waits = (n: number) =>
    expect.poll(() => node.run('destinations', 'list')).toMatch(new RegExp(`cart +stored +paused +${n} `))
  await signIn(page, node, 'admin')
  await openDeliveryLog(page, 'trial')
  await button(page, 'Pause').click()
  await expect(state(page)).toHaveText('Paused')
  await link(page, 'email').click()
  await confirm(page, 'Pause the channel', 'Pause')
  await expect(state(page)).toHaveText(['Paused with its channel', 'Paused'])
  site.enter('cart', 'ann')
  await waits(1)
  await inspect('channel-paused')

  await openView(page, 'Destinations')
  await expect(region(page, 'Channels')).toContainText('Paused')
  await expect(link(page, '2 campaigns')).toBeVisible()
  await expect(link(page, 'cart')).toBeHidden()
  await openView(page, 'Overview')
  await expect(region(page, 'Audiences')).toContainText('2 not running')
  await inspect('overview-paused')
  await link(page, '2 campaigns').click()
  await expect(listed(page, 'cart')).toHaveText('Paused with its channel')
  await link(page, 'cart').first().click()
  await link(page, 'Open the channel').click()
  await button(page, 'Resume the channel').click()
  await expect(page.getByRole('dialog')).toContainText('Up to 1 message is waiting.')
  await inspect('channel-resume')
  await site.receives()
  await button(page, 'Resume').click()
  await site.receives('Cart ann')
  await expect(state(page)).toHaveText(['Running', 'Paused'])

  await confirm(page, 'Pause the channel', 'Pause')
  site.enter('cart', 'skipped')
  await waits(1)
  await button(page, 'Resume the channel').click()
  await field(page, 'Skip the messages that are due so far').check()
  await button(page, 'Resume').click()
  await expect(page.getByRole('dialog')).toBeHidden()
  site.enter('cart', 'bob')
  await site.receives('Cart bob')
  expect(node.run('audit')).toMatch(/channels\.skip/)

  // The page's own state comes first, and each of several messages has one too.
  node.apply('{destination: second, audience: cart, channel: email}')
  node.run('destinations', 'pause', 'second')
  await link(page, 'cart').first().click()
  await expect(state(page)).toHaveText(['Partly paused', 'Running', 'Paused'])
  site.enter('cart', 'refused')
  await expect(state(page)).toHaveText(['Blocked', 'Blocked', 'Paused'])
  await expect(button(page, 'Try again')).toBeVisible()
  await inspect('page-blocked')
})

test('a campaign says that a stopped forwarder holds it, until that is retired', async ({ page }) => {
  await using site = await startSite()
  const { node } = site
  const forwarder = 'ORDERS/usher-forward'
  node.apply([rule('late', 'hold_for: 1s\n'), message('late', 'Late')].join('\n---\n'))
  await publish(node.nats, 'usher.import.forwarding', forwarder)
  await signIn(page, node, 'editor')
  await expect.poll(() => node.run('doctor')).toContain(`the forwarder ${forwarder} has stopped`)

  site.enter('late', 'ann')
  await page.goto(node.console + '#/destinations/late')
  await expect(state(page)).toHaveText('Holding')
  await expect(page.getByTestId('meaning')).toContainText(
    /because the forwarder ORDERS\/usher-forward has stopped.*until .*\d \S+ at the latest.*retire-forwarder/,
  )
  expect(node.run('why', 'ann')).toMatch(/but held until .* at the latest: the forwarder/)
  await site.receives()

  node.run('destinations', 'retire-forwarder', forwarder)
  await site.receives('Late ann')
  await expect(state(page)).toHaveText('Running')
  expect(node.run('audit')).toMatch(/forwarders\.retire/)
})
