import { writeFileSync } from 'node:fs'
import { expect, test } from '@playwright/test'
import { parse } from 'yaml'
import { inspector } from './accessible'
import { Node } from './node'
import { click, createAdmin, newAudience } from './steps/builder'
import { button, field, link, openView } from './steps/operate'

test("an entity's synced columns are not offered as a person's traits", async ({ page }) => {
  await using node = await new Node().start()
  node.apply('{entity: product, id: product_id, events: [Product Viewed]}')
  const sync = (name: string, rows: string, ...flags: string[]) => {
    const file = test.info().outputPath(name)
    writeFileSync(file, rows)
    node.run('sync', file, '--key', 'id', '--state', `${file}.state`, ...flags)
  }
  sync('products.csv', 'id,name\nboot,Boot\nhat,Hat\n', '--entity', 'product')
  sync('users.csv', 'id,email\nann,ann@example.com\n')
  expect(node.run('events', '--names', '1h')).toMatch(/traits of product, entities: 2[^]*traits, users: 1/)

  await page.goto(`${node.console}#/events`)
  await expect(page.getByRole('region', { name: 'Traits' })).toContainText('from 2 products')
  await newAudience(page, 'Named')
  await click(page, 'has a trait')
  const traits = page.getByRole('listbox').getByRole('option')
  await expect(traits).toHaveText([/^email/])
  await page.keyboard.press('Escape')
  await page.getByLabel('Scope').selectOption('products')
  await click(page, 'has a trait')
  await expect(traits).toHaveText([/^name/])
})

test("the form sets a trait's type and a list's limit, and keeps the rest", async ({ page }) => {
  await using node = await new Node().start('--sync-directory', `exports=${test.info().outputPath()}`)
  const orders = { path: 'orders.csv', key: 'user', types: { at: 'local-dmy' } }
  const tickets = { path: 'tickets.csv', key: 'user', newest: { rows: 5, by: 'at' } }
  const source = { sync: 'crm', directory: 'exports', path: 'crm.csv', key: 'id', columns: ['due', 'tags'] }
  node.apply(JSON.stringify({ ...source, types: { tags: 'list-quoted' }, lists: { orders, tickets } }))
  await createAdmin(page, await node.program.line(/^ +setup +(\S+)/))
  await openView(page, 'Sources')
  await link(page, 'crm').click()
  const save = async () => {
    await button(page, 'Save').click()
    await expect(button(page, 'Run now')).toBeVisible()
    return parse(node.run('get', 'sync/crm'))
  }

  await link(page, 'Edit').click()
  await field(page, 'Type of due').selectOption('local-time')
  await field(page, 'Newest rows of orders').fill('100')
  await field(page, 'Sort orders by').fill('at')
  await inspector(page)('source-lists')
  expect(await save()).toMatchObject({
    types: { due: 'local-time', tags: 'list-quoted' },
    lists: { orders: { ...orders, newest: { rows: 100, by: 'at' } }, tickets },
  })

  await link(page, 'Edit').click()
  await field(page, 'Newest rows of orders').fill('')
  expect((await save()).lists).toEqual({ orders, tickets })
})
