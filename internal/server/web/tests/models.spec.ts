import { expect, type Page, test } from '@playwright/test'
import { writeFileSync } from 'node:fs'
import { inspector } from './accessible'
import { Node } from './node'
import { startReceiver } from './receiver'
import * as build from './steps/builder'
import { button, confirm, field, link, openView } from './steps/operate'

/** Writes 40 products. The boot is sold out, and the hat costs 20. */
function writeProducts(changed: Record<string, string> = {}, price = '10.00'): void {
  const others = Array.from({ length: 38 }, (_, i) => [`p${i}`, `Sock ${i},Zed,${price},true`])
  const rows = { boot: 'Boot,Acme,90.00,false', hat: 'Hat,Zed,20.00,true', ...Object.fromEntries(others), ...changed }
  const lines = Object.entries(rows).map((row) => row.join(','))
  writeFileSync(test.info().outputPath('products.csv'), ['id,name,brand,price,in_stock', ...lines].join('\n'))
}

async function draftSource(page: Page, name: string, model: string, ids: string): Promise<void> {
  await openView(page, 'Sources')
  await link(page, 'New source').click()
  await field(page, 'Name').fill(name)
  await field(page, 'Load into').selectOption('model')
  await field(page, 'Model').fill(model)
  await field(page, 'ID in events').fill(ids)
  await field(page, 'Path').fill(`${name}.csv`)
  await button(page, 'Read columns').click()
  await expect(field(page, 'ID column')).toHaveValue('id')
}

test('a marketer loads products and accounts, reads them in rules, and announces changes', async ({ page }) => {
  await using receiver = await startReceiver()
  await using node = new Node()
  writeProducts()
  writeFileSync(test.info().outputPath('accounts.csv'), 'id,plan,seats\nacme,trial,"1,200"\nzed,pro,3\n')
  await node.start('--sync-directory', `exports=${test.info().outputDir}`, '--destination-allow-private', receiver.host)
  node.apply(`{channel: email, url: "http://${receiver.host}/send", address: {trait: email}, consent: none}`)
  const inspect = inspector(page)
  const definition = page.getByRole('region', { name: 'Definition' })
  const members = page.getByRole('region', { name: 'Members' }).getByRole('listitem')
  for (const [user, account_id, product_id] of [
    ['ann', 'acme', 'boot'],
    ['bob', 'zed', 'hat'],
    ['cy', 'unknown', 'unknown'],
    ['di', 'zed', 'p1'],
  ] as const) {
    const traits = { email: `${user}@example.com`, account_id }
    node.run('publish', user, JSON.stringify({ type: 'identify', userId: user, traits }))
    node.run('publish', user, JSON.stringify({ event: 'Product Viewed', userId: user, properties: { product_id } }))
  }
  node.run('publish', 'ed', JSON.stringify({ event: 'Order Completed', userId: 'ed' }))
  await build.createAdmin(page, await node.program.line(/^ +setup +(\S+)/))

  await test.step('the templates say that they lack a model', async () => {
    await page.goto(`${node.console}#/launch`)
    await page.getByRole('button', { name: /^Back in stock.*Found no model with your products/ }).click()
    await expect(page.locator('p.warning')).toContainText('Found no model')
    await expect(button(page, 'Launch')).toHaveCount(0)
  })

  await test.step('two files become models', async () => {
    await draftSource(page, 'accounts', 'account', '')
    await field(page, 'Type of seats').selectOption('number')
    await inspect('model-source-form')
    await button(page, 'Create source').click()
    await button(page, 'Run now').click()
    await expect(page.getByRole('row', { name: /^seats/ })).toContainText('3 to 1200')

    await draftSource(page, 'products', 'product', 'product_id')
    await button(page, 'Create source').click()
    await button(page, 'Run now').click()
    await expect(page.getByTestId('model-rows')).toHaveText('40')
    await expect(page.getByTestId('unmatched')).toHaveText('25%')
    await inspect('model-source')
    await openView(page, 'Sources')
    const rows = page.getByRole('region', { name: 'Models' }).getByRole('row')
    await expect(rows.last().getByRole('cell')).toHaveText(['products', '40', '5', /ago$/, '25%'])
    await inspect('models')
  })

  await test.step('a negated column leaves out an unknown product', async () => {
    await build.newAudience(page, 'Not Zed')
    await build.click(page, 'performed an event', 'Product Viewed')
    await build.option(page, 'performed', 'Filter by property')
    await expect(page.getByRole('option', { name: /^product_id.brand/ })).toContainText('Zed, Acme')
    await inspect('model-columns')
    await build.pick(page, 'product_id.brand')
    await field(page, 'Comparison').selectOption('neq')
    await build.click(page, 'Zed')
    await build.applyDraft(page)
    await expect(members).toHaveText([/^ann/])
    expect(node.run('get', 'not-zed')).toContain('public: false')
  })

  await test.step('an account is negated inside, and its columns are carried', async () => {
    await build.newAudience(page, 'Not paying')
    await button(page, 'Add a condition').click()
    await build.click(page, 'has an account', 'plan')
    await field(page, 'Comparison').selectOption('neq')
    await build.click(page, 'pro')
    await build.carry(page, 'account', 'the columns of an account')
    await page.getByRole('checkbox', { name: /^seats/ }).check()
    await inspect('model-condition')
    await build.click(page, 'Done')
    await expect(definition).toContainText(/where plan is not pro.*identified by the trait account_id/s)
    await build.applyDraft(page)
    await expect(members).toHaveText([/^ann/])
    await page.goto(`${node.console}#/people/cy?audience=not-paying`)
    await expect(page.getByText('model account has no row "unknown"')).toBeVisible()
    await inspect('model-explanation')
  })

  await test.step('a campaign from that audience gets a cap', async () => {
    await page.goto(`${node.console}#/launch/not-paying`)
    await field(page, 'Channel').selectOption('email')
    await expect(page.getByTestId('schedule')).toContainText('at most once in 7 days')
    await button(page, 'Launch').click()
    await expect(page.getByTestId('state')).toHaveText('Running')
  })

  await test.step('two templates are launched', async () => {
    for (const name of ['Back in stock', 'Viewed product is cheaper']) {
      await page.goto(`${node.console}#/launch`)
      await field(page, 'Channel').selectOption('email')
      const checked = page.waitForResponse((response) => response.url().endsWith('/definitions'))
      await page.getByRole('group', { name: 'Templates' }).getByRole('button', { name }).click()
      await checked
      await expect(page.getByTestId('sends')).toContainText('nothing')
      await inspect(`model-template-${name}`)
      await expect(definition.locator('pre')).toHaveCount(0)
      await expect(page.locator('p.warning, p.failure')).toHaveText([])
      await button(page, 'Launch').click()
      await expect(page.getByTestId('state')).toHaveText('Running')
    }
    await expect(page.getByText('since the last Order Completed that now costs at least 10% less')).toBeVisible()
  })

  await test.step('a restock and a lower price send messages', async () => {
    writeProducts({ boot: 'Boot,Acme,90.00,true', hat: 'Hat,Zed,15.00,true' })
    await page.goto(`${node.console}#/sources/products`)
    await button(page, 'Run now').click()
    await receiver.receives(
      { to: 'ann@example.com', campaign: 'Back in stock', products: [{ id: 'boot', name: 'Boot', price: '90.00' }] },
      {
        to: 'bob@example.com',
        campaign: 'Viewed product is cheaper',
        products: [{ id: 'hat', name: 'Hat', price: '15.00', previous_price: 20 }],
      },
    )
  })

  await test.step('a sale is held until it is announced', async () => {
    writeProducts({ boot: 'Boot,Acme,90.00,true', hat: 'Hat,Zed,15.00,true' }, '5.00')
    await button(page, 'Run now').click()
    await expect(page.getByTestId('state')).toHaveText('Failed')
    await inspect('model-held')
    await confirm(page, 'Accept and announce', 'Run and send messages')
    await receiver.receives({
      to: 'di@example.com',
      campaign: 'Viewed product is cheaper',
      products: [{ id: 'p1', name: 'Sock 1', price: '5.00', previous_price: 10 }],
    })
  })
})
