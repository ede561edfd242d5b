import { expect, test } from '@playwright/test'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { inspector } from './accessible'
import { Node } from './node'

test("an audience shows doctor's warnings about it, and no others", async ({ page }) => {
  await using vendor = createServer((_, response) => response.writeHead(401, { Connection: 'close' }).end())
  await once(vendor.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${(vendor.address() as AddressInfo).port}`
  await using node = await new Node().start('--destination-allow-private', host)
  node.apply(`
- {channel: email, url: 'http://${host}/', address: {trait: email}, consent: none}
- {destination: reminder, audience: unpaid, channel: email}
- audience: unpaid
  name: Unpaid cart
  when: {event: Product Added, within: 1d, since: Order Completed}
  goal: {event: Refund Issued, within: 7d, sum: total}
- {audience: impossible, when: {trait: age, gt: 5, lt: 3}}
- {audience: healthy, when: {event: Product Added, within: 1d}}
`)
  const publish = (event: object) => node.run('publish', 'ann', JSON.stringify(event))
  const state = () => (JSON.parse(node.run('destinations', 'list', '--json')) as { state: string }).state
  await expect.poll(state).toBe('running')
  publish({ type: 'identify', traits: { email: 'ann@example.com' } })
  publish({ event: 'Product Added' })
  for (let n = 0; n < 5; n++) publish({ event: 'order_completed' })
  for (const currency of ['EUR', '<b>']) publish({ event: 'Refund Issued', properties: { total: 80, currency } })
  await expect.poll(state).toBe('blocked')

  const warnings = page.getByRole('list', { name: 'Needs attention' }).getByRole('listitem')
  await page.goto(`${node.console}#/audiences/unpaid`)
  await expect(warnings).toHaveText([
    /^Destination reminder: blocked.*max_age of 1h expire unsent/,
    /^Recent events: event Order Completed misses 5 of 5 events, such as "order_completed"/,
    /mixes currencies.*1 in "<B>", 1 in "EUR"/,
  ])
  await inspector(page)('warnings')

  await page.goto(`${node.console}#/audiences/impossible`)
  await expect(warnings.first()).toHaveText(/^Definition: /)

  const examined = page.waitForResponse(
    (r) => r.url().endsWith('/doctor') && !!r.request().postData()?.includes('healthy'),
  )
  await page.goto(`${node.console}#/audiences/healthy`)
  expect(await (await examined).json()).toMatchObject({ findings: [] })
  await expect(warnings).toHaveCount(0)
})
