import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, type Page, test } from '@playwright/test'
import axe from 'axe-core'
import { accessible, inspector } from './accessible'
import { added, bigCart, Node, publish } from './node'
import { watchInteractions } from './pace'
import { Program } from './program'

const firstLoadMax = 150 * 1024 // bytes, as they come over the wire

const rowsMax = 100 // that are there, of thousands

const size = (page: Page, key: string) => page.locator(`[data-audience="${key}"] .size`)

test('from nothing to somebody who enters, and why', async ({ page }) => {
  await using node = await new Node().start()
  const wrong: string[] = []
  const elsewhere: string[] = []
  let bytes = 0
  page.on('pageerror', (error) => wrong.push(error.message))
  page.on('console', (message) => message.type() === 'error' && wrong.push(message.text()))
  page.on('request', (request) => request.url().startsWith(node.console) || elsewhere.push(request.url()))
  const wire = await page.context().newCDPSession(page)
  await wire.send('Network.enable')
  wire.on('Network.loadingFinished', (loaded) => (bytes += loaded.encodedDataLength)) // of a stream it does not come
  await page.goto(node.console)
  await expect(page.getByText('No audiences yet.')).toBeVisible()
  await expect(page.getByRole('link', { name: 'New audience' })).toBeVisible()
  expect(bytes).toBeLessThan(firstLoadMax)
  expect(bytes).toBeGreaterThan(0)

  node.apply(bigCart)
  await expect(size(page, 'big-cart')).toHaveText('0')
  await expect(page.getByText('No events received yet.')).toBeVisible()

  // Who comes is called what would run if it were not shown as text.
  const visitor = '<script>document.title="run"</script><img src=x onerror=alert(1)>'
  node.run('publish', visitor, added)
  await expect(size(page, 'big-cart')).toHaveText('1')
  const entry = page.getByRole('region', { name: 'Live transitions' }).getByRole('listitem').first()
  await expect(entry).toContainText('Product Added')
  await expect(entry).toContainText('Big cart, not paid')
  await entry.getByRole('link').click()
  await expect(page.getByRole('heading', { level: 1 })).toHaveAttribute('title', visitor)
  const why = page.getByRole('region', { name: 'Explanation' })
  await expect(why).toContainText('In Big cart, not paid since')
  await expect(why).toContainText('Product Added where price is at least 100')
  const happened = page.getByRole('region', { name: 'Timeline' })
  await expect(happened.getByRole('button', { name: 'Big cart, not paid' })).toContainText('member for')
  await expect(why).toContainText('Order Completed: exits immediately')
  await page.getByRole('button', { name: 'Now', exact: true }).click() // the feed led to the instant
  node.run('publish', visitor, '{"event": "Order Completed", "properties": {"coupon": "</pre><script>1</script>"}}')
  await expect(why).toContainText('Not in Big cart, not paid.')
  await expect(happened.getByRole('button', { name: 'Big cart, not paid' })).toContainText('exited')
  await page.getByRole('region', { name: 'Events' }).getByRole('button', { name: 'Order Completed' }).click()
  await expect(page.getByText('"coupon": "</pre><script>1</script>"')).toBeVisible()
  expect(await page.locator('main script, main img').count()).toBe(0)

  // By name from the field, with the keyboard alone.
  await page.keyboard.press('/')
  await page.keyboard.type('big cart, not paid')
  await page.keyboard.press('Enter')
  await expect(page.getByText('No members.')).toBeVisible()
  node.run('publish', 'u_7', added)
  await expect(page.getByRole('link', { name: 'u_7' })).toBeVisible()
  expect(wrong).toEqual([])
  expect(elsewhere).toEqual([])
})

test('a person at an instant that has passed, as the command says it', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(`audience: keen
name: Keen
when: {all: [{event: Viewed, count: {gte: 2}, within: 10m}, {trait: plan, in: [free, trial]}]}
`)
  node.run('publish', 'ann', '{"type": "identify", "traits": {"plan": "trial"}}')
  for (let i = 0; i < 3; i++) node.run('publish', 'ann', '{"event": "Viewed"}')
  node.run('publish', 'ann', '{"type": "identify", "traits": {"plan": "pro"}}')
  await page.goto(node.console + '#/people/ann?audience=keen')
  const why = page.getByRole('region', { name: 'Explanation' })
  await expect(why).toContainText('Not in Keen.')
  await expect(page.getByRole('region', { name: 'Events' }).getByRole('listitem')).toHaveCount(5)
  for (const member of [false, true, true, false, false]) {
    const before = page.url()
    await page.keyboard.press('ArrowLeft')
    await expect(page).not.toHaveURL(before)
    const at = Number(new URL(page.url()).hash.match(/at=(\d+)/)![1])
    const said = JSON.parse(node.run('explain', 'keen', 'ann', '--json', '--at', new Date(at).toISOString()))
    const [views, plan] = said.when.of
    expect(said.member).toBe(member)
    await expect(why).toContainText(said.member ? 'In Keen since' : 'Not in Keen.')
    await expect(why).toContainText(`${String(views.observed).replace('+', ' or more')}. Looking for: at least 2`)
    await expect(why).toContainText(`${plan.observed ?? 'not set'}. Looking for: free or trial`)
    if (said.member) {
      const leaves = said.ahead.find((a: { audience: string }) => a.audience === 'keen').at
      await expect(why).toContainText(new RegExp(`${new Date(leaves).toTimeString().slice(0, 8)} [A-Z]{3}\\S*, unless a new event changes that`))
    }
  }
  await page.keyboard.press('.')
  await expect(why).toContainText('Not in Keen.')
  await expect(page.getByRole('button', { name: 'Now', exact: true })).toHaveAttribute('aria-pressed', 'true')
})

test('the frame is dragged and widened, and the answer is that of an instant in it', async ({ page }) => {
  await using node = await new Node().start('--idle', '1s')
  node.apply(bigCart + '  within: lifetime\n') // else he would leave with the session
  node.run('publish', 'ann', added)
  await page.goto(node.console + '#/people/ann')
  await expect(page.getByText('No active session')).toBeVisible()
  node.run('publish', 'ann', '{"event": "Order Completed"}')
  const happened = page.getByRole('region', { name: 'Timeline' })
  const [put, paid] = [happened.getByRole('button', { name: /^Product Added/ }), happened.getByRole('button', { name: /^Order Completed/ })]
  await expect(paid).toBeVisible()
  await expect(put).toBeHidden() // it was in the session before
  const edge = (await page.getByRole('slider', { name: 'Range start' }).boundingBox())!
  await page.mouse.move(edge.x + edge.width / 2, edge.y + edge.height / 2)
  await page.mouse.down()
  await page.mouse.move(0, edge.y)
  await expect(put).toBeVisible()
  await expect(paid).toBeVisible()
  await page.mouse.up()
  const why = page.getByRole('region', { name: 'Explanation' })
  await expect(why).toContainText('Not in Big cart, not paid.')
  await page.getByRole('slider', { name: 'Range end' }).press('Home')
  await expect(paid).toBeHidden()
  await expect(put).toBeVisible()
  await expect(why).toContainText('In Big cart, not paid since')
  await page.keyboard.press('.')
  await expect(paid).toBeVisible()
  await expect(why).toContainText('Not in Big cart, not paid.')
})

test('of somebody long gone the last visit is drawn', async ({ page }) => {
  await using node = await new Node().start('--idle', '1s')
  node.apply(bigCart)
  node.run('publish', 'ann', added)
  node.run('publish', 'ann', '{"event": "Order Completed"}')
  await page.clock.install({ time: Date.now() + 24 * 3600_000 })
  await page.goto(node.console + '#/people/ann')
  await expect(page.getByText('No active session')).toBeVisible()
  const happened = page.getByRole('region', { name: 'Timeline' })
  await expect(happened.getByText('now ›')).toBeVisible()
  const [first, last] = await Promise.all([/^Product Added/, /^Order Completed/].map((name) => happened.getByRole('button', { name }).boundingBox()))
  expect(last!.x - first!.x).toBeGreaterThan(10) // not one point in a day
  await expect(page.getByRole('region', { name: 'Explanation' })).toContainText('Not in Big cart, not paid.')
})

test('a wait for something that must not happen fills up', async ({ page }) => {
  await using node = await new Node().start()
  node.apply('audience: stuck\nname: Stuck\nwhen: {sequence: [{event: Checkout Started}, {absent: Order Completed, for: 15m}]}\n')
  node.run('publish', 'ann', '{"event": "Checkout Started"}')
  await page.goto(node.console + '#/people/ann?audience=stuck')
  await expect(page.getByText(/^waiting: .* of 15 min$/)).toBeVisible()
})

test('traits that a page says are drawn only where no server said them', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(bigCart)
  node.run('publish', 'ann', '{"type": "identify", "traits": {"plan": "free", "color": "red"}}')
  node.run('publish', 'ann', '{"type": "identify", "origin": "public", "traits": {"plan": "pro", "color": "blue", "size": "small"}}')
  await page.goto(node.console + '#/people/ann')
  await expect(page.locator('.head dl')).toHaveText(/color\s*red\s*plan\s*free\s*size\s*small/)
  await expect(page.locator('.traits span')).toHaveText([/^(plan: free, color: red|color: red, plan: free)$/, 'size: small'])
})

test('an event that comes late is drawn where it came in', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(bigCart)
  node.run('publish', 'ann', JSON.stringify({ ...JSON.parse(added), timestamp: new Date(Date.now() - 600_000).toISOString() }))
  await page.goto(node.console + '#/people/ann')
  await expect(page.getByRole('region', { name: 'Timeline' }).getByRole('button', { name: /^Product Added, .*, event time / })).toBeVisible()
})

test('what was done before signing in stands among the events', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(bigCart)
  node.run('publish', 'a_9', added.replace('{', '{"anonymousId": "a_9", '))
  node.run('publish', 'ann', '{"type": "identify", "anonymousId": "a_9"}')
  await page.goto(node.console + '#/people/ann')
  await expect(page.getByRole('region', { name: 'Events' }).getByRole('listitem')).toHaveText([/Identify/, /Product Added\s*as a_9 price 120/])
})

test('events by what they say, and a condition from one', async ({ page, context }) => {
  await context.grantPermissions(['clipboard-read', 'clipboard-write'])
  await using node = await new Node().start()
  await publish(node.nats, 'events.ann', 'oops')
  await page.goto(node.console + '#/events')
  await expect(page.getByRole('region', { name: 'Event catalog' })).toContainText('Malformed message1')
  for (const [person, category] of [['ann', 'laptops'], ['ann', 'books'], ['ben', 'laptops']]) node.run('publish', person!, `{"event": "Viewed", "properties": {"category": "${category}"}}`)
  const named = page.getByRole('region', { name: 'Viewed' })
  await expect(named).toContainText('3 events from 2 users')
  const tail = page.getByRole('region', { name: 'Events' }).getByRole('listitem')
  await expect(tail).toHaveCount(3)
  await page.keyboard.press('f')
  await page.keyboard.type('Book')
  await expect(tail).toHaveText([/Viewed\s*books\s*ann/])
  await page.keyboard.press('ControlOrMeta+a')
  await page.keyboard.type('ben')
  await expect(tail).toHaveText([/Viewed\s*laptops\s*ben/])

  const copied = async () => {
    await named.getByRole('button', { name: 'Copy as YAML condition' }).click()
    await expect(named.getByRole('button', { name: 'Copied' })).toBeVisible()
    return page.evaluate(() => navigator.clipboard.readText())
  }
  expect(await copied()).toBe('{event: Viewed}')
  await named.getByRole('button', { name: 'laptops' }).click()
  const condition = await copied()
  expect(condition).toBe('{event: Viewed, where: {category: laptops}}')
  node.apply(`audience: lookers\nwhen: ${condition}\n`)
  await named.getByRole('link', { name: 'New audience from this event' }).click()
  await expect(page.getByRole('region', { name: 'Definition' })).toContainText('performed Viewed where category is laptops')
})

test('what doctor finds needs a look, and the installation says how late time is', async ({ page }) => {
  await using node = await new Node().start()
  node.apply('audience: lookers\nwhen: {event: Viewed, within: 1s}\n')
  node.run('publish', 'ann', '{"event": "Viewed"}')
  await page.route('**/console/v1/doctor', async (route) => {
    const answer = await (await route.fetch()).json()
    answer.findings.push({ severity: 'error', check: 'storage', found: 'the disk is full' })
    await route.fulfill({ json: answer })
  })
  await page.goto(node.console)
  await expect(page.getByText('1 failed health check')).toBeVisible()
  await page.getByRole('link', { name: 'Cluster ›' }).click()
  await expect(page.getByText('the disk is full')).toBeVisible()
  await expect(page.getByText('p99 timer delay')).toBeVisible()
  await expect(page.getByRole('region', { name: 'Rebalances and failovers' }).getByRole('listitem')).toHaveText([/\d m?s$/, /\d m?s$/])
})

test('an audience that nobody entered for a day needs a look', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(bigCart)
  await publish(node.nats, '$KV.usher_definitions.sizes', JSON.stringify({ came: { 'big-cart': Date.now() - 50 * 3600_000 } })) // as the nodes remember it
  await node.program.stop()
  await node.start()
  await page.goto(node.console)
  await expect(page.getByText('No entries for 2 d 2 h')).toBeVisible()
  await page.getByRole('link', { name: 'Big cart, not paid ›' }).click()
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('Big cart, not paid')
  node.run('publish', 'u_1', added)
  await page.getByRole('link', { name: 'Overview', exact: true }).click()
  await expect(page.getByText('No entries for')).toBeHidden()
})

test('an audience that there is not', async ({ page }) => {
  await using node = await new Node().start()
  await page.goto(node.console + '#/audiences/nosuch')
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('nosuch')
  await expect(page.locator('.trouble')).toHaveText(['no such audience: "nosuch"'])
  await expect(page.getByText('version 0')).toHaveCount(0)
})

test('a node that dies and comes back under an open page', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(bigCart)
  node.run('publish', 'u_1', added)
  await page.goto(node.console)
  await expect(size(page, 'big-cart')).toHaveText('1')
  await node.program.stop('SIGKILL')
  await expect(page.getByText(/^Disconnected since .* Reconnecting\.$/)).toBeVisible()
  await expect(size(page, 'big-cart')).toHaveText('1') // as it was
  await node.start()
  await expect(page.getByText(/^Disconnected since/)).toBeHidden()
  node.run('publish', 'u_2', added)
  await expect(size(page, 'big-cart')).toHaveText('2')

  // A page that asks by itself says it once, and goes on.
  await page.goto(node.console + '#/edit/big-cart')
  const members = page.getByRole('region', { name: 'Members' }).getByRole('link')
  await expect(members).toHaveCount(2)
  const troubles = page.getByText(/not responding|Failed|Disconnected since/).filter({ visible: true })
  await node.program.stop('SIGKILL')
  await expect(page.getByText(/^Disconnected since/)).toBeVisible()
  await page.getByRole('button', { name: 'Paused' }).click() // a draft, which nobody can count now
  await expect(troubles).toHaveCount(1)
  await node.start()
  await expect(page.getByText('all users evaluated')).toBeVisible()
  await expect(troubles).toHaveText([])
  node.run('publish', 'u_3', added)
  await expect(members).toHaveCount(3)
})

test('thousands of audiences, and many changes', async ({ page }) => {
  await using node = await new Node().start()
  const all = Array.from({ length: 5000 }, (_, i) => `audience: price-from-${i}\nname: Viewed something for ${i} or more\nwhen: {event: Product Viewed, where: {price: {gte: ${i}}}}\n`)
  node.apply(all.join('---\n'))
  const reportInteractions = await watchInteractions(page)
  let bytes = 0
  const wire = await page.context().newCDPSession(page)
  await wire.send('Network.enable')
  wire.on('Network.dataReceived', (part) => (bytes += part.encodedDataLength))
  await wire.send('Performance.enable', { timeDomain: 'threadTicks' })
  await page.goto(node.console)
  const rows = page.locator('[data-audience]')
  await expect(rows.first()).toBeVisible()
  const took = await page.evaluate(() => performance.now())
  const { metrics } = await wire.send('Performance.getMetrics')
  const busy = metrics.find((m) => m.name === 'TaskDuration')!.value
  console.log(`opening with 5,000 audiences took ${Math.round(took)} ms, ${Math.round(1000 * busy)} ms of processor time, and ${Math.round(bytes / 1024)} KB`)
  expect(bytes).toBeGreaterThan(0)
  expect(bytes).toBeLessThanOrEqual(200_000) // includes the compressed list of audiences
  expect(await rows.count()).toBeLessThan(rowsMax)
  // Each visitor enters 50 audiences, one visitor a second.
  const visits = Array.from({ length: 600 }, (_, i) => JSON.stringify({ type: 'track', event: 'Product Viewed', userId: `v_${i}`, properties: { price: 49 }, timestamp: new Date(1.8e12 + i * 1000).toISOString() }))
  const file = join(node.data, 'visits.jsonl')
  writeFileSync(file, visits.join('\n') + '\n')
  const visitors = new Program('replay', file, '--shift-to-now', '--nats', node.nats)
  await expect(size(page, 'price-from-0')).toHaveText(/^([3-9]|\d\d+)$/)
  await page.getByRole('link', { name: 'Viewed something for 0 or more' }).focus()
  await page.keyboard.press('End')
  await expect(page.locator('[aria-rowindex="5001"] a')).toBeFocused()
  expect(await rows.count()).toBeLessThan(rowsMax)
  await page.getByLabel('Sort order').selectOption('By name')
  await expect(size(page, 'price-from-1000')).toBeVisible()
  await page.keyboard.press('Escape')
  await page.getByRole('link', { name: 'Viewed something for 1000 or more' }).focus()
  await page.keyboard.press('f')
  await page.keyboard.type('for 499', { delay: 150 })
  await expect(rows).toHaveCount(11)
  await reportInteractions()
  await visitors.stop()
  node.run('publish', 'u_1', '{"event": "Product Viewed", "properties": {"price": 4995}}')
  await expect(size(page, 'price-from-4995')).toHaveText('1')
  await expect(size(page, 'price-from-4996')).toHaveText('0')
})

test('it can be used by everybody, in each light and on a phone', async ({ page }) => {
  await using node = await new Node().start('--partitions', '8')
  node.apply(bigCart)
  node.run('publish', 'u_1', added)
  const views = { '#/': 'Live transitions', '#/people/u_1': 'Why', '#/people': 'Search', '#/audiences/big-cart': 'Members', '#/audiences': 'Big cart', '#/edit/big-cart': 'Members', '#/edit': 'New audience', '#/events': 'Product Added', '#/installation': '1 node serves' }
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' })
    for (const width of [1440, 390]) {
      await page.setViewportSize({ width, height: 900 })
      for (const [view, shows] of Object.entries(views)) {
        await page.goto(node.console + view)
        await expect(page.locator('main')).toContainText(shows === 'Why' ? 'In Big cart' : shows)
        const found = await page.evaluate(`(() => { ${axe.source}; return axe.run() })()`)
        const { violations } = found as axe.AxeResults
        expect(violations.map((v) => `${view} ${width} ${colorScheme} ${v.id}: ${v.nodes.map((n) => n.target).join(', ')}`)).toEqual([])
        expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(width)
      }
    }
  }
})

test('the Cluster page has a heading before the status arrives', async ({ page }) => {
  await using node = await new Node().start()
  await page.route('**/console/v1/status', () => {}) // never responds
  await page.goto(node.console + '#/installation')
  await expect(page.getByRole('button', { name: 'Check again' })).toBeEnabled()
  await accessible(page)
})

test('the Audiences tab shows scopes, entities and caps', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(`${bigCart}---
entity: account
id: context.groupId
events: [Task Completed]
---
audience: busy
scope: account
when: {event: Task Completed, within: 7d}
---
audience: viewers
when: {event: Product Viewed}
---
cap: mail
audiences: [big-cart, viewers]
max_entries: {count: 2, within: 7d}
`)
  node.run('publish', 'ann', '{"event": "Task Completed", "context": {"groupId": "acme"}}')
  await page.goto(node.console + '#/audiences')
  await expect(page.getByRole('row', { name: /^busy/ })).toContainText('per account')
  await expect(page.getByRole('region', { name: 'Entities' })).toContainText('It counts Task Completed, by context.groupId')
  await expect(page.getByRole('region', { name: 'Caps' }).getByRole('link')).toHaveText(['New cap', 'mail', 'Big cart, not paid', 'viewers'])
  const inspect = inspector(page)
  await inspect('audiences')
  await page.setViewportSize({ width: 390, height: 900 })
  await expect(page.getByRole('link', { name: 'New audience' })).toBeVisible()
  await page.getByRole('link', { name: 'busy' }).click()
  await expect(page.getByRole('region', { name: 'Members' })).toContainText('1 account')
  await expect(page.getByRole('region', { name: 'Funnel' })).toContainText(/Entered\s*1\s*No destination\s*1/)
  await inspect('entity-campaign')
})
