import { expect, type Page, test } from '@playwright/test'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { inspector } from './accessible'
import { Node, publish } from './node'
import * as steps from './steps/operate'

const { button, field, link } = steps

const cart = `audience: cart
name: Open cart
when: {event: Product Added, since: Order Completed}
carry:
  product: {last: name, of: Product Added, within: 1d}
`

async function signIn(page: Page, node: Node, name: string, password: string) {
  await page.goto(node.console)
  await field(page, 'Name').fill(name)
  await field(page, 'Password').fill(password)
  await button(page, 'Sign in').click()
  await expect(page.getByTitle('Sign out')).toBeVisible()
}

async function signInAsAdmin(page: Page, node: Node) {
  const password = node.run('accounts', 'create', 'root', '--admin').trim()
  await expect
    .poll(async () => (await (await page.request.get(new URL('console/session', node.console).href)).json()).accounts)
    .toBe(true)
  await signIn(page, node, 'root', password)
}

test('an address field is required, counted and protected from public keys', async ({ page }) => {
  await using receiver = createServer((_, response) => response.end())
  await once(receiver.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${(receiver.address() as AddressInfo).port}`
  await using node = await new Node().start('--destination-allow-private', host)
  node.apply(`${cart}  email: {last: email, of: Product Added, within: 1d}\n`)
  node.run('publish', 'ann', '{"event": "Product Added", "properties": {"email": "ann@example.com"}}')
  node.run('publish', 'bob', '{"event": "Product Added"}')
  await signInAsAdmin(page, node)

  const fields = { to: 'Carried: email' }
  await steps.draftDestination(page, { name: 'mail', audience: 'cart', url: `http://${host}/`, trigger: true, fields })
  await expect(page.getByText('Required address')).toBeVisible()
  await expect(page.getByTestId('missing-address')).toContainText('missing for 1 of 2 members')
  await expect(page.getByLabel('Stop strangers from changing email')).toBeChecked()
  await inspector(page)('destination-address')
  await steps.createDestination(page)
  expect(node.run('get', 'cart')).toContain('trusted_only: true')
})

test('a destination is mapped, tested, paused and redriven, and a user shows its outcomes', async ({ page }) => {
  const accepted: unknown[] = []
  let status = 200
  await using receiver = createServer(async (request, response) => {
    const body = await json(request)
    if (status === 200) accepted.push(body)
    response.writeHead(status, { Connection: 'close' }).end()
  })
  await once(receiver.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${(receiver.address() as AddressInfo).port}`
  await using node = await new Node().start('--destination-allow-private', host)
  const add = (key: string) => node.run('publish', key, '{"event": "Product Added", "properties": {"name": "<b>Hat"}}')
  const inspect = inspector(page)
  node.apply(cart)
  add('ann')
  await signInAsAdmin(page, node)

  const fields = { 'user.id': 'User ID', product: 'Carried: product' }
  await steps.draftDestination(page, {
    name: 'reminder',
    audience: 'cart',
    url: `http://${host}/`,
    trigger: true,
    fields,
  })
  await expect(page.getByTestId('request-body')).toHaveText(/"product": "<b>Hat".*"id": "ann"/s)
  await inspect('destination-form')
  await field(page, 'Signing secret').fill('literal')
  await expect(page.getByRole('region', { name: 'Preview' }).getByRole('status')).toContainText('secret')
  await field(page, 'Signing secret').clear()
  await steps.createDestination(page)
  expect(await steps.sendTest(page, 'reminder')).toBe('Delivered: HTTP status 200.')
  expect(accepted).toEqual([{ user: { id: 'usher-test' }, product: 'Canvas bag' }])

  status = 400
  add('bob')
  await expect(page.getByRole('region', { name: 'Errors' })).toContainText(/1 dead letter.*Last error.*400/s)
  await inspect('destination')
  status = 200
  await button(page, 'Redrive').click()
  await expect(page.getByText('1 sent, 0 skipped, 0 failed again')).toBeVisible()
  expect(accepted.at(-1)).toEqual({ user: { id: 'bob' }, product: '<b>Hat' })

  status = 503
  node.run('publish', 'bob', '{"event": "Order Completed"}')
  add('bob')
  await button(page, 'Pause').click()
  await expect(page.getByTestId('state')).toHaveText('Paused')
  node.run('publish', 'bob', '{"event": "Order Completed"}')
  await button(page, 'Resume').click()
  await steps.search(page, 'bob')
  await expect(page.getByRole('region', { name: 'Deliveries' }).getByRole('listitem')).toHaveText([
    /Skipped\s+reminder.*Order Completed at .*, before the message was sent/s,
    /Delivered\s+reminder/,
  ])
  await inspect('deliveries')

  // A vendor's format is chosen in the form, and does not follow to another vendor.
  await steps.draftDestination(page, { name: 'vendor', audience: 'cart', url: `http://${host}/` })
  await field(page, 'Send to').selectOption('segment')
  await field(page, 'Send as').selectOption('identify')
  await expect(page.getByTestId('request-body')).toContainText('"type": "identify"')
  await expect(page.getByRole('region', { name: 'Fields' })).toContainText('traits.email')
  await field(page, 'Send to').selectOption('braze')
  await field(page, 'Mode').selectOption('trigger')
  await expect(field(page, 'Send as')).toHaveValue('event')
  await expect(page.getByTestId('request-body')).toContainText('"events"')
  await expect(page.getByRole('main')).toContainText('Select “Skip anonymous users”')

  // An edit keeps what the form does not show.
  const kept = ['# by the CRM team', 'attempts: 3', '9007199254740993', '"a.b"']
  node.apply(`${kept[0]}\ndestination: crm\nurl: http://${host}/\n${kept[1]}\nmap: {"a.b": ${kept[2]}}\n`)
  await steps.openDestination(page, 'crm')
  await link(page, 'Edit').click()
  await expect(field(page, 'Mode')).toHaveValue('mirror')
  await button(page, 'Add field').click()
  await field(page, 'Field 2 name').fill('user')
  await button(page, 'Save').click()
  const definition = page.getByRole('region', { name: 'Definition' })
  await expect(definition).toContainText('userId')
  for (const part of kept) await expect(definition).toContainText(part.replaceAll('"', ''))
  await steps.confirm(page, 'Delete', 'Delete')
  await expect(page.getByRole('rowheader')).toHaveText(['reminder'])

  const consumer = { stream_name: 'TRANSITIONS', config: { durable_name: 'billing', ack_policy: 'explicit' } }
  await publish(node.nats, '$JS.API.CONSUMER.CREATE.TRANSITIONS.billing _INBOX.test', JSON.stringify(consumer))
  node.apply('destination: mailer\nto: workers\n')
  await expect(page.getByRole('row', { name: 'mailer' })).toContainText(/No workers.*Worker group/s)
  await page.reload()
  await expect(page.getByRole('row', { name: 'billing' }).getByRole('cell')).toHaveText([/^[1-9]/, /./, '0'])
  await inspect('destinations')
})

test('a group shows its workers, and an edit that drops transitions asks first', async ({ page }) => {
  await using node = await new Node().start()
  node.apply(`${cart}---
{audience: trial, when: {event: Trial Started}}
---
{destination: mailer, audience: trial, to: workers}
---
{destination: crm, audience: cart, url: "https://crm.example"}
`)
  node.run('destinations', 'pause', 'crm')
  await signInAsAdmin(page, node)
  await steps.openDestination(page, 'mailer')
  await expect(page.getByTestId('state')).toHaveText('No workers')
  await expect(async () => {
    await publish(node.nats, 'usher.lookup.work.mailer.next _INBOX.worker', '') // it waits for 4 seconds
    await expect(page.getByTestId('waiting')).not.toHaveText('0', { timeout: 4000 })
  }).toPass()
  await expect(page.getByTestId('busy')).toHaveText('0')
  await inspector(page)('group')

  for (const key of ['ann', 'bob']) node.run('publish', key, '{"event": "Product Added"}')
  await steps.openDestination(page, 'crm')
  await expect(page.getByRole('region', { name: 'Progress' })).toContainText(/pending\s*2/)
  await link(page, 'Edit').click()
  await field(page, 'Audience').fill('trial')
  await button(page, 'Save').click()
  await expect(page.getByRole('dialog')).toContainText('drops 2 pending transitions')
  await button(page, 'Save and drop').click()
  await expect(page.getByRole('region', { name: 'Definition' })).toContainText('trial')
})

test('lists are uploaded, exported and erased, and credentials are managed and audited', async ({ page }) => {
  await using node = await new Node().start()
  const inspect = inspector(page)
  node.apply(cart)
  node.run('publish', 'ann', '{"type": "identify", "traits": {"email": "ann@example.com", "plan": "pro"}}')
  await signInAsAdmin(page, node)
  const members = page.getByRole('region', { name: 'Members' }).getByRole('listitem').getByRole('link')

  const csv = 'name,User ID\nAnn,ann\nBob,bob\nNobody,\nAnn again,ann\nRounded,1.2E+15\n'
  expect(await steps.uploadList(page, 'Gala guests', csv)).toContain('2 IDs: 2 added, 0 removed')
  await expect(page.getByRole('region', { name: 'Bad rows' }).getByRole('row')).toHaveText([/Row/, /^4/, /^6/])
  await expect(page.getByText('Known: 1 of 2 IDs.')).toContainText('Unknown IDs include bob')
  await link(page, 'Open the audience').click()
  await expect(members).toHaveText(['ann', 'bob'])
  await link(page, 'Replace the list').click()
  await steps.chooseListFile(page, Buffer.from('\ufeffann\r\nzoë\r\nnull\r\n', 'utf16le'))
  await expect(page.getByText('it adds 1 user and removes 1')).toBeVisible()
  await inspect('upload')
  await button(page, 'Replace the list').click()
  await link(page, 'Open the audience').click()
  await expect(members).toHaveText(['ann', 'zoë'])
  await button(page, 'Export CSV').click()
  await expect(page.getByRole('checkbox', { name: 'plan' })).toBeVisible()
  await inspect('export')
  await page.keyboard.press('Escape')
  const rows = await steps.exportMembers(page, 'gala-guests', ['email'])
  expect(rows.map((row) => row.replace(/,\d[^,]*/, '')).sort()).toEqual([
    'ann,ann@example.com',
    'key,since,email',
    'zoë,',
  ])
  await steps.eraseUser(page, 'ann')
  await steps.search(page, 'gala-guests')
  await expect(members).toHaveText(['zoë'])
  await steps.openSettings(page, 'Erasure')
  await field(page, 'User IDs or anonymous IDs').fill('ann')
  await button(page, 'Erase').click()
  await inspect('erase')
  await button(page, 'Erase permanently').click()
  await expect(page.getByText('Nothing was stored for ann')).toBeVisible()
  await button(page, 'Close').click()

  expect(await steps.createKey(page, 'shop', 'public')).not.toBe('')
  await button(page, 'Edit shop').click()
  await field(page, 'Allowed origins').fill('shop.example')
  await button(page, 'Save').click()
  await expect(page.getByRole('alert')).toContainText('origins')
  await inspect('key-form')
  await field(page, 'Allowed origins').fill('https://shop.example')
  await field(page, 'Server-only traits').fill('status\nplan_*')
  await expect(field(page, 'Learn each person’s time zone')).toBeChecked()
  await field(page, 'Learn each person’s time zone').uncheck()
  await button(page, 'Save').click()
  await expect(page.getByRole('row', { name: /shop/ })).toContainText('https://shop.example')
  await expect(page.getByRole('row', { name: /shop/ })).toContainText('Adds devices · Drops echoes')
  await button(page, 'Edit shop').click()
  await expect(field(page, 'Server-only traits')).toHaveValue('status\nplan_*')
  await button(page, 'Cancel').click()
  await inspect('keys')
  await steps.confirm(page, 'Revoke shop', 'Revoke')

  const headers = { Authorization: `Bearer ${await steps.createToken(page, 'ci', 'lookup')}` }
  const lookUp = async () => (await fetch(new URL('v1/audiences', node.console), { headers })).status
  await expect.poll(lookUp).toBe(200)
  await inspect('tokens')
  await steps.confirm(page, 'Revoke ci', 'Revoke')
  await expect.poll(lookUp).toBe(401)

  const password = await steps.createAccount(page, 'rita', 'reader')
  await inspect('accounts')
  await steps.openSettings(page, 'Audit log')
  const log = page.getByRole('region', { name: 'Audit log' })
  await expect(log).toContainText('lists.upload')
  await inspect('audit')
  await field(page, 'Action').selectOption('keys')
  await expect(log.getByRole('row')).toHaveText([/Time/, /root.*keys.revoke/, /keys.update/, /keys.create/])

  await page.context().clearCookies()
  await signIn(page, node, 'rita', password)
  for (const view of ['Settings', 'Destinations']) {
    await steps.openView(page, view)
    await expect(page.getByRole('heading', { name: view, exact: true })).toBeVisible()
    await expect(page.getByText('Only an administrator can')).toBeVisible()
  }
})

test('a vendor and a database are connected with stored secrets', async ({ page }) => {
  const keys: string[] = []
  await using vendor = createServer((request, response) => {
    keys.push(request.headers.authorization ?? '')
    response.writeHead(200, { Connection: 'close' }).end('{}')
  })
  await once(vendor.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${(vendor.address() as AddressInfo).port}`
  await using node = await new Node().start('--destination-allow-private', host)
  const inspect = inspector(page)
  node.apply(cart)
  await signInAsAdmin(page, node)

  await steps.draftDestination(page, {
    name: 'crm',
    audience: 'cart',
    to: 'segment',
    url: `http://${host}`,
    secret: 'first-key',
  })
  await expect(field(page, 'Credentials')).toHaveValue('${secret:crm}')
  await inspect('destination-secret')
  await steps.createDestination(page)
  await steps.sendTest(page, 'crm')

  await steps.openView(page, 'Sources')
  await link(page, 'New source').click()
  await button(page, 'Add a connection').click()
  await field(page, 'Connection name').fill('crm')
  await field(page, 'Connection URL').fill(`postgres://usher:password@${host}/shop`)
  await button(page, 'Store connection').click()
  await expect(page.getByRole('alert')).toContainText('exists')
  await inspect('connection-form')
  await field(page, 'Connection name').fill('shop')
  await button(page, 'Store connection').click()
  await expect(field(page, 'Connection')).toHaveValue('connection/${secret:shop}')
  await field(page, 'Table').fill('customers')
  await button(page, 'Read columns').click()
  await expect(page.getByRole('alert')).toContainText('--sync-allow-private')
  await inspect('source-connection')

  await steps.openSettings(page, 'Secrets')
  await button(page, 'Replace crm').click()
  await field(page, 'Value').fill('second-key')
  await button(page, 'Store secret').click()
  await expect(page.getByRole('dialog')).toHaveCount(0)
  await inspect('secrets')
  await steps.confirm(page, 'Delete shop', 'Delete')
  await steps.sendTest(page, 'crm')
  expect(keys).toEqual(['first-key', 'second-key'].map((key) => `Basic ${btoa(key + ':')}`))
})

test('a source is mapped with a preview, runs on request and reports a changed file', async ({ page }) => {
  await using node = new Node()
  const file = test.info().outputPath('customers.csv')
  writeFileSync(file, 'id,tier,notes\nann,pro,private\nbob,free,\n')
  await node.start('--sync-directory', `exports=${test.info().outputDir}`)
  const inspect = inspector(page)
  node.apply('audience: pros\nwhen: {trait: plan, eq: pro}\n')
  await signInAsAdmin(page, node)

  await steps.openView(page, 'Sources')
  await link(page, 'New source').click()
  await field(page, 'Name').fill('crm')
  await field(page, 'Path').fill('missing.csv')
  await button(page, 'Read columns').click()
  await expect(page.getByRole('alert')).toContainText('missing.csv')
  await field(page, 'Path').fill('customers.csv')
  await button(page, 'Read columns').click()
  await expect(page.getByText('including any that are added later')).toBeVisible()
  await field(page, 'Trait for tier').fill('notes')
  await button(page, 'Create source').click()
  await expect(page.getByRole('alert')).toContainText('both be named')
  await field(page, 'Trait for tier').fill('plan')
  await page.getByRole('checkbox', { name: 'notes' }).uncheck()
  await button(page, 'Preview').click()
  const rows = page.getByRole('region', { name: 'Preview' }).getByRole('row')
  await expect(rows).toHaveText([/User ID/, /ann\s*plan: pro\s*$/, /bob\s*plan: free\s*$/])
  await inspect('source-form')
  await button(page, 'Create source').click()
  await button(page, 'Run now').click()
  await expect(page.getByTestId('updated')).toHaveText('2')

  writeFileSync(file, 'id,tier,notes\n')
  await button(page, 'Run now').click()
  await expect(page.getByTestId('state')).toHaveText('Failed')
  await inspect('source')
  await steps.confirm(page, 'Accept the change', 'Run and accept')
  await expect(page.getByTestId('state')).toHaveText('Idle')
  await steps.openView(page, 'Sources')
  await expect(page.getByRole('rowheader')).toHaveText(['crm'])
  await inspect('sources')
  await steps.search(page, 'pros')
  await expect(page.getByRole('region', { name: 'Members' }).getByRole('listitem')).toHaveText([/^ann/])
})

test('a slow apply leaves the user on the page that they opened meanwhile', async ({ page }) => {
  await using node = await new Node().start()
  await page.goto(node.console)
  await link(page, 'New audience').click()
  await page
    .getByRole('textbox', { name: 'YAML' })
    .fill('audience: pros\npublic: false\nwhen: {trait: plan, eq: pro}\n')
  await expect(page.getByRole('region', { name: 'Impact preview' })).toContainText('all users evaluated')
  await page.route('**/console/change/apply', async (route) => {
    await steps.openView(page, 'Sources')
    await expect(page.getByRole('heading', { name: 'Sources', exact: true })).toBeVisible()
    await route.continue()
  })
  const applied = page.waitForResponse('**/console/change/apply')
  await page.getByRole('button', { name: /^Apply/ }).click()
  await (await applied).finished()
  await page.waitForResponse(/\/v1\/syncs\b/) // the next poll of the page that is still open
  await expect(page).toHaveURL(/#\/sources$/)
  await steps.openView(page, 'Overview')
  await link(page, 'New audience').click()
  await expect(page.getByRole('textbox', { name: 'Name' })).toHaveValue('New audience')
})
