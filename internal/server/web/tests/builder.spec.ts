import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, type Page, test } from '@playwright/test'
import { accessible } from './accessible'
import { added, bigCart, Node } from './node'

const rule = (page: Page) => page.getByRole('region', { name: 'Definition' })
const yaml = (page: Page) => page.getByRole('textbox', { name: 'YAML' })
const word = (page: Page, name: string) => rule(page).getByRole('button', { name, exact: true })
const apply = (page: Page) => page.getByRole('button', { name: /^Apply/ })

test('the audience of the README, by clicks', async ({ page }) => {
  await using node = await new Node().start()
  const wrong: string[] = []
  page.on('pageerror', (error) => wrong.push(error.message))
  page.on('console', (message) => message.type() === 'error' && wrong.push(message.text()))
  node.run('publish', 'u_1', added)
  node.run('publish', 'u_2', '{"event": "Product Added", "properties": {"price": 20}}')
  node.run('publish', 'u_2', '{"event": "Order Completed"}')
  await page.goto(node.console + '#/edit')
  await page.getByRole('textbox', { name: 'Name' }).fill('Big cart, not paid')
  await page.getByRole('button', { name: 'performed an event' }).click()
  await page.getByRole('option', { name: 'Product Added' }).click()
  await page.getByRole('button', { name: /^Options for: performed/ }).click()
  await page.getByRole('button', { name: 'Filter by property' }).click()
  await page.getByRole('combobox', { name: 'Property' }).fill('price')
  await page.getByRole('button', { name: 'Add', exact: true }).click()
  await page.getByRole('combobox', { name: 'Comparison' }).selectOption('is at least')
  await page.getByRole('combobox', { name: 'Value' }).fill('100')
  await page.getByRole('button', { name: 'Done' }).click()
  await page.getByRole('button', { name: /^Options for: performed/ }).click()
  await page.getByRole('button', { name: 'Count since an event' }).click()
  await page.getByRole('option', { name: 'Order Completed' }).click()
  await expect(rule(page)).toContainText('performed Product Added where price is at least 100 in this session since the last Order Completed')

  const outcome = page.getByRole('region', { name: 'Impact preview' })
  await expect(outcome).toContainText('all users evaluated')
  await expect(outcome).toContainText('+1')
  await expect(outcome).toContainText('u_1')
  await accessible(page)
  expect(() => node.run('get', 'big-cart-not-paid')).toThrow() // nothing is applied blind
  await apply(page).click()
  await expect(page.getByText('big-cart-not-paid, version 1')).toBeVisible()
  await expect(page.getByRole('region', { name: 'Members' })).toContainText('u_1')
  node.run('publish', '<script>alert(1)</script>', added)
  await expect(page.getByRole('link', { name: '<script>alert(1)</script>' })).toBeVisible()
  expect(wrong).toEqual([])
})

test('an answer that breaks off is none', async ({ page }) => {
  await using node = await new Node().start()
  const wrong: string[] = []
  page.on('pageerror', (error) => wrong.push(error.message))
  node.apply(bigCart)
  node.run('publish', 'u_1', added)

  // Between the page and the node: of the first preview only the beginning comes.
  let begun = () => {}
  const first = new Promise<void>((done) => (begun = done))
  let held = false
  const between = createServer((asked, answer) => {
    const on = request(node.console + asked.url!.slice(1), { method: asked.method, headers: asked.headers }, (said) => {
      answer.writeHead(said.statusCode!, said.headers)
      if (held || !asked.url!.endsWith('/preview')) return said.pipe(answer)
      held = true
      said.once('data', (some: Buffer) => answer.write(some.subarray(0, 9), begun))
    })
    asked.pipe(on)
    on.on('error', () => answer.destroy()) // who asked has gone
    answer.on('close', () => on.destroy())
  }).listen(0, '127.0.0.1')
  await once(between, 'listening')
  await page.goto(`http://127.0.0.1:${(between.address() as AddressInfo).port}/#/edit/big-cart`)
  await word(page, 'price is at least 100').click()
  await page.getByRole('combobox', { name: 'Value' }).fill('130')
  await first
  await page.getByRole('combobox', { name: 'Value' }).fill('125')
  await expect(page.getByRole('region', { name: 'Impact preview' })).toContainText('−1')
  expect(wrong).toEqual([])
  between.closeAllConnections()
  between.close()
})

test('a change keeps comments and layout, and says who leaves', async ({ page }) => {
  await using node = await new Node().start()
  const text = `# for the sales team
audience: lookers
when:
  all:
    - page:   Pricing   # the prices
      count: 1
    - held: {trait: plan, eq: free}
      for: 1s
`
  node.apply(text)
  for (const person of ['a', 'b']) {
    node.run('publish', person, '{"type": "identify", "traits": {"plan": "free"}}')
    node.run('publish', person, '{"type": "page", "name": "Pricing"}')
  }
  await page.goto(node.console + '#/edit/lookers')
  const members = page.getByRole('region', { name: 'Members' })
  await expect(members.getByRole('link')).toHaveCount(2)
  await expect(rule(page).locator('pre')).toContainText('held:') // what the sentence cannot say
  await word(page, 'once or more').click()
  const sides = page.getByRole('dialog', { name: 'Frequency' })
  await expect(sides).toContainText('2 matching, 0 not matching')
  await page.getByRole('button', { name: 'Increase' }).click()
  await expect(sides).toContainText('0 matching, 2 not matching; 2 fewer than the active version')
  await page.keyboard.press('Escape')
  await expect(word(page, '2 times or more')).toBeFocused()
  const outcome = page.getByRole('region', { name: 'Impact preview' })
  await expect(outcome).toContainText('−2')

  // Somebody else is faster, and it is shown as soon as it is in force.
  node.apply(text.replace('# for the sales team', '# for us').replace('count: 1', 'count: {lte: 5}'))
  const theirs = page.getByRole('region', { name: 'Edit conflict' })
  await expect(theirs).toContainText('count: {lte: 5}')
  await apply(page).click()
  const ask = page.getByRole('dialog', { name: 'Many members would exit' })
  await expect(ask).toContainText('2 of 2 users would exit lookers.')
  await accessible(page)
  await ask.getByRole('button', { name: 'Apply anyway' }).click()
  await expect(theirs).toContainText('count: {lte: 5}')
  await expect(members.getByRole('link')).toHaveCount(2)
  await theirs.getByRole('button', { name: /^Keep my draft/ }).click()
  await apply(page).click()
  await ask.getByRole('button', { name: 'Apply anyway' }).click()
  await expect(page.getByText('Version 3 is active.')).toBeVisible()
  await expect(members).toContainText('No members.')
  await page.reload()
  await expect(yaml(page)).toContainText('# for the sales team')
  await expect(yaml(page)).toContainText('- page:   Pricing   # the prices')
  await expect(yaml(page)).toContainText('count: {gte: 2}')

  // Without a draft the page follows what others apply.
  node.apply(text.replace('when:', 'name: They look\nwhen:'))
  await expect(page.getByText(/^Version 4, by .+, is active\.$/)).toBeVisible()
  await expect(page.getByText('lookers, version 4')).toBeVisible()
  await expect(page.getByRole('textbox', { name: 'Name' })).toHaveValue('They look')
  await expect(yaml(page)).toContainText('count: 1')

  await page.getByRole('button', { name: 'Delete' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
  await expect(page.getByText('No audiences yet.')).toBeVisible()
})

test('mistakes are named where they are, and the keyboard is enough', async ({ page }) => {
  await using node = await new Node().start()
  const wrong: string[] = []
  page.on('console', (message) => message.type() === 'error' && wrong.push(message.text()))
  node.apply(bigCart)
  await page.goto(node.console + '#/edit/big-cart')
  await expect(yaml(page)).toContainText('where: {price: {gte: 100}}')
  await yaml(page).focus()
  await page.keyboard.press('Control+a')
  await page.keyboard.type('nothing')
  await expect(yaml(page).locator('.cm-line')).toHaveText(['nothing']) // beside what it replaces
  await page.keyboard.press('Control+z')
  await expect(yaml(page).locator('.cm-line').filter({ hasText: 'where: {price: {gte: 100}}' })).toBeVisible()
  expect(wrong).toEqual([]) // the page's policy allows all of it
  await page.keyboard.press('Control+End')
  await page.keyboard.type('lingr: 30s')
  await expect(rule(page)).toContainText('Unknown key in a definition')
  await page.getByRole('button', { name: 'Replace with linger' }).press('Enter')
  await expect(rule(page)).toContainText('Members stay for 30 seconds')
  await word(page, 'Product Added').press('Enter')
  await page.keyboard.type('Product Viewed')
  await page.keyboard.press('Enter')
  await expect(yaml(page)).toContainText('event: Product Viewed')
  await expect(page.getByRole('region', { name: 'Impact preview' })).toContainText('all users evaluated')
  await page.keyboard.press('Control+Enter')
  await expect(page.getByText('Version 2 is active.')).toBeVisible()
  expect(node.run('get', 'big-cart')).toContain('Product Viewed')
})

test('an earlier version comes back, and what would have been', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(bigCart)
  node.apply(bigCart.replace('gte: 100', 'gte: 50'))
  node.run('publish', 'u_1', '{"event": "Product Added", "properties": {"price": 60}}')
  node.run('publish', 'u_2', added)
  await page.goto(node.console + '#/edit/big-cart')
  const members = page.getByRole('region', { name: 'Members' })
  await expect(members).toContainText(/exits in \d+ min/)
  await page.getByRole('button', { name: 'Version 2' }).click()
  const versions = page.getByRole('region', { name: 'Versions' })
  await expect(versions.getByRole('listitem')).toHaveCount(2)
  await expect(versions.getByRole('deletion')).toHaveText('where: {price: {gte: 100}}')
  await expect(versions.getByRole('insertion')).toHaveText('where: {price: {gte: 50}}')
  await accessible(page)
  await versions.getByRole('button', { name: 'Restore as draft' }).click()
  await expect(yaml(page)).toContainText('gte: 100')
  await expect(page.getByRole('region', { name: 'Draft' })).toContainText('price is at least 100 instead of price is at least 50.')
  const past = page.getByRole('region', { name: 'Backtest' })
  await expect(past).toContainText('2 → 1')
  await accessible(page)
  await apply(page).click()
  await page.getByRole('button', { name: 'Apply anyway' }).click()
  await expect(page.getByText('Version 3 is active.')).toBeVisible()
  await expect(members.getByRole('link')).toHaveText(['u_2'])

  await page.getByRole('link', { name: 'Events' }).click()
  await expect(page.getByRole('region', { name: 'Product Added' })).toContainText('used by Big cart, not paid')
  await page.getByRole('link', { name: 'New audience from this event' }).click()
  await expect(rule(page)).toContainText('performed Product Added in this session')
  await page.getByRole('combobox', { name: 'Start from a recipe' }).selectOption('Abandoned checkout')
  await expect(rule(page)).toContainText('Checkout Started')
})

test('a draft tells why of a person, and is there when one comes back', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(bigCart.replace('gte: 100', 'gte: 50'))
  node.apply(bigCart)
  node.run('publish', 'u_1', '{"event": "Product Added", "properties": {"price": 60}}')
  await page.goto(node.console + '#/edit/big-cart')
  await page.getByRole('button', { name: 'Version 2' }).click()
  await page.getByRole('button', { name: 'Restore as draft' }).click()
  await page.getByRole('region', { name: 'Backtest' }).getByRole('link', { name: 'u_1' }).click()
  const why = page.getByRole('region', { name: 'Explanation' })
  await expect(why).toContainText('Evaluated with your draft over the recorded history.')
  await expect(why).toContainText('In Big cart, not paid since')
  await accessible(page)
  await why.getByRole('button', { name: 'Show actual result' }).click()
  await expect(why).toContainText('Not in Big cart, not paid')
  await page.goBack()
  await expect(page.getByRole('region', { name: 'Draft' })).toContainText('price is at least 50 instead of price is at least 100.')
  await page.getByRole('button', { name: 'Discard' }).click()
  await page.getByRole('link', { name: 'Overview' }).click()
  await page.getByRole('link', { name: 'Big cart, not paid' }).click()
  await page.getByRole('link', { name: 'Edit', exact: true }).click()
  await expect(yaml(page)).toContainText('gte: 100')
})

test('a new audience is not compared with an active version', async ({ page }) => {
  await using node = await new Node().start()
  node.run('publish', 'u_60', '{"event": "Product Added", "properties": {"price": 60}}')
  node.run('publish', 'u_120', added)
  await page.goto(node.console + '#/edit')
  await yaml(page).fill(bigCart)
  await word(page, 'price is at least 100').click()
  await expect(page.getByRole('figure').getByRole('status')).toHaveText('50 matching, 50 not matching')
})

test('an empty shadow is not compared with the time before it existed', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(bigCart)
  node.apply(bigCart.replace('big-cart', 'big-cart-next') + 'status: shadow\n')
  const at = [-600_000, -300_000, 1000, 2000].map((ms) => Date.now() + ms)
  const none = [0, 0, 0, 0]
  const empty = { size: none, entered: none, exited: none, timed: none }
  const audiences = { 'big-cart': { ...empty, entered: [0, 4, 0, 1] }, 'big-cart-next': empty }
  await page.route(/\/sizes\b/, (route) => route.fulfill({ json: { at, audiences } }))
  await page.goto(node.console + '#/edit/big-cart-next')
  await expect(page.getByRole('region', { name: 'Shadow comparison' })).toContainText('1 → 0')
})

test('a shadow is compared with the audience that it may replace', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(bigCart)
  node.apply(bigCart.replace('big-cart', 'big-cart-next').replace('price: {gte: 100}', 'price: {gte: 50, lte: 150}') + 'status: shadow\n')
  node.run('publish', 'u_60', '{"event": "Product Added", "properties": {"price": 60}}')
  node.run('publish', 'u_120', added)
  node.run('publish', 'u_900', '{"event": "Product Added", "properties": {"price": 900}}')
  node.run('publish', 'u_901', '{"event": "Product Added", "properties": {"price": 901}}')
  await page.goto(node.console)
  await expect(page.getByRole('row', { name: /shadow/ }).getByRole('cell').first()).toHaveText('2')
  await page.getByRole('link', { name: 'Compare' }).click()
  await expect(page.getByRole('region', { name: 'Members' }).getByRole('link')).toHaveText(['u_120', 'u_60'])
  const compared = page.getByRole('region', { name: 'Shadow comparison' })
  await expect(compared.getByRole('img', { name: /^3 active, .*; 2 shadow/ })).toBeVisible()
  await expect(compared.getByRole('listitem').getByRole('link')).toHaveText(['u_60', 'u_900', 'u_901'])
  await accessible(page)
  await page.getByRole('button', { name: 'Delete' }).click()
  await expect(page.getByRole('dialog')).toContainText('Delete the shadow big-cart-next?')
  await page.keyboard.press('Escape')
  await compared.getByRole('link', { name: 'Big cart, not paid' }).click()
  await expect(page.getByText(/^big-cart, version 1/)).toBeVisible()
  await expect(compared).toContainText('users only in the shadow+1')
  await compared.getByRole('button', { name: 'Copy shadow to draft' }).click()
  await expect(yaml(page)).toContainText('price: {gte: 50, lte: 150}')
  await apply(page).click()
  await page.getByRole('button', { name: 'Apply anyway' }).click()
  await expect(page.getByRole('region', { name: 'Members' }).getByRole('link')).toHaveText(['u_120', 'u_60'])
})

test('who may do what', async ({ page, request }) => {
  await using node = await new Node().start()
  node.apply(bigCart)
  const account = (...args: string[]) => node.run('accounts', 'create', ...args).trim()
  const passwords = { ann: account('ann', '--editor'), ben: account('ben') }
  const enter = async (name: 'ann' | 'ben') => {
    await page.getByLabel('Name').fill(name)
    await page.getByLabel('Password').fill(passwords[name])
    await page.getByRole('button', { name: 'Sign in' }).click()
  }
  await expect(async () => expect((await request.get(node.console + 'console/installation')).status()).toBe(401)).toPass()
  await page.goto(node.console + '#/edit/big-cart')
  await accessible(page)
  await page.getByLabel('Name').fill('ben')
  await page.getByLabel('Password').fill('something else')
  await page.getByRole('button', { name: 'Sign in' }).click()
  await expect(page.getByRole('alert')).toContainText('no account has this name and password')
  await enter('ben')
  await expect(rule(page)).toContainText('Product Added')
  await expect(page.getByRole('button', { name: 'Delete' })).toHaveCount(0)
  await word(page, 'Product Added').click() // who may not change anything tries it
  await page.getByRole('combobox', { name: 'Event' }).fill('Product Viewed')
  await page.keyboard.press('Enter')
  await expect(page.getByRole('region', { name: 'Impact preview' })).toContainText('all users evaluated')
  await expect(page.getByRole('region', { name: 'Draft' })).toContainText('ann can apply it.')
  await expect(apply(page)).toBeDisabled()

  // What the page does not offer the node does not do either.
  const forged = (token: string, origin?: string) =>
    page.evaluate(
      async ([token]) => (await fetch('console/change/delete', { method: 'POST', headers: { 'Usher-Token': token! }, body: '{"audience": "big-cart", "version": 1}' })).status,
      [token, origin],
    )
  const token = await page.evaluate(async () => (await (await fetch('console/session')).json()).token)
  expect(await forged(token)).toBe(403)
  await page.getByRole('button', { name: /^ben/ }).click()
  await enter('ann')
  await expect(page.getByRole('button', { name: 'Delete' })).toBeVisible()
  expect(await forged('')).toBe(403)
  const cookie = (await page.context().cookies()).map((c) => `${c.name}=${c.value}`).join('; ')
  const own = await page.evaluate(async () => (await (await fetch('console/session')).json()).token)
  const evil = await request.post(node.console + 'console/change/delete', { headers: { Cookie: cookie, 'Usher-Token': own, Origin: 'https://evil.example' }, data: { audience: 'big-cart', version: 1 } })
  expect(evil.status()).toBe(403)
  expect(node.run('get', 'big-cart')).toContain('Product Added')
  node.run('accounts', 'remove', 'ann')
  await expect(page.getByRole('button', { name: 'Sign in' })).toBeVisible() // by itself
})

test('a slow count shows its estimate, and asks', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(bigCart)
  const estimate = { at: Date.now(), done: 1, of: 4, rough: true, conditions: [], people: [], audiences: { 'big-cart': { members: 50, enter: 0, leave: 25 } } }
  await page.route('**/preview', async (route) => {
    if (route.request().postDataJSON().estimate) await route.fulfill({ json: estimate }) // the exact count never ends
  })
  await page.goto(node.console + '#/edit/big-cart')
  await page.getByLabel('Name', { exact: true }).fill('Renamed')
  await expect(page.getByRole('region', { name: 'Impact preview' })).toContainText('estimated from a sample')
  await apply(page).click()
  await expect(page.getByRole('dialog')).toContainText('Estimate: 100 of 200 users would exit')
})

test('a failing test is named before it is applied', async ({ page }) => {
  await using node = await new Node().start()
  await page.goto(node.console + '#/edit')
  const tests = '[{name: one order, timeline: [{at: 0s, track: Order}], expect: [{at: 0s, entered: true}]}]'
  await yaml(page).fill(`{audience: a, when: {event: Order, count: 2}, tests: ${tests}}`)
  await expect(page.getByRole('region', { name: 'Impact preview' })).toContainText('all users evaluated')
  await apply(page).click()
  const question = page.getByRole('dialog', { name: 'A test fails' })
  await expect(question).toContainText(/one order.*entry at 0s is missing/)
  await question.getByRole('button', { name: 'Apply anyway' }).click()
  await expect(page.getByText(/, version 1/)).toBeVisible()
})
