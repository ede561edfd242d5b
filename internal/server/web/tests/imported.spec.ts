import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from '@playwright/test'
import { age } from './aged'
import { Node } from './node'

test('an edit or a deletion that discards imported events names the import', async ({ page }) => {
  await using node = await new Node().start()
  const vip = 'audience: vip\nwhen: {sum: total, of: Order, within: lifetime, gte: 1000}\n'
  node.apply(vip.replace('total', 'totl'))
  node.apply(vip)
  const orders = join(node.data, 'orders.csv')
  writeFileSync(orders, 'user_id,event,timestamp,total\nann,Order,2020-01-01,500\n')
  node.run('import', orders)

  await page.goto(node.console + '#/edit/vip')
  await page.getByRole('button', { name: 'Delete', exact: true }).click()
  await expect(page.getByRole('dialog', { name: 'Delete vip?' })).toContainText(`usher import ${orders}`)
  await page.getByRole('button', { name: 'Cancel' }).click()

  await page.getByRole('button', { name: 'Version 2' }).click()
  await page.getByRole('button', { name: 'Restore as draft' }).click()
  await expect(page.getByRole('region', { name: 'Impact preview' })).toContainText('all users evaluated')
  await page.getByRole('button', { name: /^Apply as/ }).click()
  const question = page.getByRole('dialog', { name: 'This discards imported history' })
  await expect(question).toContainText(`usher import ${orders}`)
})

test('a rollback that discards history counts the users and asks', async ({ page }) => {
  await using node = await new Node().start()
  const vip = 'audience: vip\nwhen: {sum: total, of: Order, within: lifetime, gte: 1000}\n'
  node.apply(vip)
  for (const user of ['ann', 'bob']) node.run('publish', user, '{"event": "Order", "properties": {"total": 5}}')
  node.apply(vip.replace('Order', '[Order, order]'))
  await age(node, async () => {
    await node.program.stop()
    await node.start()
  })

  await page.goto(node.console + '#/edit/vip')
  await page.getByRole('button', { name: 'Version 2' }).click()
  await page.getByRole('button', { name: 'Restore as draft' }).click()
  await expect(page.getByRole('region', { name: 'Impact preview' })).toContainText('all users evaluated')
  await page.getByRole('button', { name: /^Apply as/ }).click()
  await expect(page.getByRole('dialog', { name: 'This discards history' })).toContainText('This affects 2 users.')
})
