// Usage: node console.cjs URL PASSWORD NOW
// Opens every page of the console. Each must show its data, without an error or a failed request.
const { readFileSync } = require('node:fs')
const { join } = require('node:path')
const { chromium } = require('playwright-core')

const [url, password, now] = process.argv.slice(2)

const pages = {
  now: /browsing/i,
  campaigns: /Running\s+letters/,
  audiences: /loyal/i,
  'audiences/reminder': /Delivered/,
  'audiences/review': /Day \(UTC\).*order:/s,
  'audiences/loyal': /customer\d/,
  edit: /Add a condition/,
  'edit/reminder': /Checkout Started/,
  'lift/reminder': /Treated/i,
  people: /searched in: email/,
  'people/customer1': /customer1@example.com/,
  'people/order:1-1': /customer1/,
  events: /Product Viewed/,
  installation: /Partitions/i,
  start: /write key/i,
  attributes: /email/,
  'attributes/email': /trait/,
  'entities/order': /Order Completed/,
  'caps/mail': /mail/,
  sources: /customers/,
  'sources?new': /Name/,
  'sources/customers': /400/,
  'sources/customers?edit': /customers/,
  destinations: /Running/,
  'destinations?new': /Send to/,
  'destinations/reminder': /Delivered/,
  'destinations/reminder?edit': /Only to members of/,
  channels: /Connect a channel/,
  'destinations/review': /Delivered/,
  launch: /Launch a campaign/,
  upload: /Upload a list/,
  'settings/keys': /server/,
  'settings/tokens': /token/,
  'settings/secrets': /secret/,
  'settings/accounts': /admin/,
  'settings/privacy': /Erase/,
  'settings/audit': /loyal/,
}

function fail(message) {
  console.error(message)
  process.exitCode = 1
}

/** Fails if a source file declares a view that is not in pages. */
function checkCovered(file, declaration, prefix = '') {
  const views = [...readFileSync(join(__dirname, '../../../internal/server/web/src/console', file), 'utf8').matchAll(declaration)]
  if (!views.length) fail(`${file}: got no views, want some`)
  for (const [, view] of views) {
    if (!Object.keys(pages).some((path) => `${path}/`.startsWith(`${prefix}${view}/`))) fail(`${prefix}${view} is not opened: add it to pages`)
  }
}

async function open(context, path, text) {
  const page = await context.newPage()
  const pending = new Set()
  page.on('request', (request) => request.resourceType() !== 'eventsource' && pending.add(request))
  page.on('requestfailed', (request) => pending.delete(request))
  page.on('response', (response) => {
    pending.delete(response.request())
    if (response.status() >= 400) fail(`${path}: got ${response.status()} from ${response.url()}`)
  })
  page.on('pageerror', (error) => fail(`${path}: ${error}`))
  await page.goto(`${url}/#/${path}`)
  try {
    await page.locator('main', { hasText: text, hasNot: page.locator('[aria-busy=true]') }).waitFor()
    await Promise.all([...pending].map((request) => request.response()))
  } catch {
    fail(`${path}: want ${text}, got ${await page.innerText('body')}`)
  }
  for (const alert of await page.locator('[role=alert], .alert, .trouble, .failure').allInnerTexts()) fail(`${path}: ${alert}`)
  await page.close()
}

async function main() {
  checkCovered('App.svelte', /route\.view === '([\w-]+)'/g)
  checkCovered('views.ts', /\['([\w-]+)', \{/g)
  checkCovered('settings/Settings.svelte', /path: '([\w-]+)'/g, 'settings/')
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'] })
  const context = await browser.newContext()
  await context.clock.setSystemTime(now)
  const page = await context.newPage()
  await page.goto(`${url}/`)
  await page.getByLabel('Name').fill('admin')
  await page.getByLabel('Password').fill(password)
  await page.getByRole('button', { name: 'Sign in' }).click()
  await page.getByTitle('Sign out').waitFor()
  await page.close()
  for (const [path, text] of Object.entries(pages)) await open(context, path, text)
  await browser.close()
  console.log(`opened ${Object.keys(pages).length} pages`)
}

main()
