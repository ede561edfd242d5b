// Steps for destinations, members and settings. Each starts on any console page of an
// administrator, and uses only the mouse and the keyboard.

import { expect, type Page } from '@playwright/test'
import { readFileSync } from 'node:fs'

export const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true })
export const link = (page: Page, name: string) => page.getByRole('link', { name, exact: true })
export const field = (page: Page, label: string) => page.getByLabel(label, { exact: true })
const dialogButton = (page: Page, name: string) => page.getByRole('dialog').getByRole('button', { name, exact: true })

export async function openView(page: Page, name: string) {
  await page.getByRole('navigation', { name: 'Views' }).getByRole('link', { name }).click()
}

export async function openSettings(page: Page, tab: string) {
  await openView(page, 'Settings')
  await link(page, tab).click()
}

/** Opens an audience by its key or name, or else a user. */
export async function search(page: Page, text: string) {
  const box = field(page, 'Search users and audiences')
  await box.fill(text)
  await box.press('Enter')
}

export async function openDestination(page: Page, name: string) {
  await openView(page, 'Destinations')
  await page.getByRole('rowheader').getByRole('link', { name, exact: true }).click()
}

export async function openDeliveryLog(page: Page, campaign: string) {
  await openView(page, 'Campaigns')
  await page.locator(`[data-campaign="${campaign}"]`).getByRole('link').first().click()
  await link(page, 'Delivery log').click()
}

export interface Destination {
  name: string
  audience: string
  /** The node needs `--destination-allow-private HOST:PORT` for a loopback address. */
  url: string
  /** A preset, such as `segment`. Default: an HTTP endpoint. */
  to?: string
  /** The vendor's key or the signing secret, which is stored under the destination's name. */
  secret?: string
  trigger?: boolean
  /** The label of each field's source, such as `User ID` or `Carried: cart`. */
  fields?: Record<string, string>
}

/** Fills in a new destination without creating it. */
export async function draftDestination(page: Page, d: Destination) {
  await openView(page, 'Destinations')
  await link(page, 'New destination').click()
  await field(page, 'Name').fill(d.name)
  if (d.to) await field(page, 'Send to').selectOption(d.to)
  await field(page, 'URL').fill(d.url)
  if (d.secret) await storeSecret(page, d.secret)
  await field(page, 'Audience').fill(d.audience)
  await field(page, 'Mode').selectOption(d.trigger ? 'trigger' : 'mirror')
  for (const [i, [name, label]] of Object.entries(d.fields ?? {}).entries()) {
    await button(page, 'Add field').click()
    await field(page, `Field ${i + 1} name`).fill(name)
    await field(page, `Field ${i + 1} source`).selectOption({ label })
  }
}

/** Stores a secret from the destination's editor, which binds it to the URL's host and refers to it. */
export async function storeSecret(page: Page, value: string) {
  await button(page, 'Store a secret').click()
  await field(page, 'Value').fill(value)
  await dialogButton(page, 'Store secret').click()
  await expect(page.getByRole('dialog')).toHaveCount(0)
}

/** Creates the drafted destination, and waits until it runs. */
export async function createDestination(page: Page) {
  await button(page, 'Create destination').click()
  await expect(page.getByTestId('state')).toHaveText('Running')
}

export async function addDestination(page: Page, d: Destination) {
  await draftDestination(page, d)
  await createDestination(page)
}

/** Sends an invented entry of the user `usher-test`, and returns the reported outcome. */
export async function sendTest(page: Page, destination: string): Promise<string> {
  await openDestination(page, destination)
  await button(page, 'Send a test').click()
  await dialogButton(page, 'Send test').click()
  const outcome = await page.getByRole('dialog').getByRole('status').innerText()
  await dialogButton(page, 'Close').click()
  return outcome
}

/** Returns the lines of the downloaded CSV, header first. */
export async function exportMembers(page: Page, audience: string, traits: string[] = []): Promise<string[]> {
  await search(page, audience)
  await button(page, 'Export CSV').click()
  for (const name of traits) await page.getByRole('checkbox', { name, exact: true }).check()
  const [download] = await Promise.all([page.waitForEvent('download'), dialogButton(page, 'Download CSV').click()])
  return readFileSync(await download.path(), 'utf8')
    .trim()
    .split(/\r?\n/)
}

export async function chooseListFile(page: Page, content: string | Buffer) {
  await field(page, 'File').setInputFiles({ name: 'list.csv', mimeType: 'text/csv', buffer: Buffer.from(content) })
}

/** Creates a list, or replaces the one with this name, and returns the summary. */
export async function uploadList(page: Page, name: string, content: string | Buffer): Promise<string> {
  await openView(page, 'Overview')
  await link(page, 'Upload a list').click()
  await field(page, 'Name').fill(name)
  await chooseListFile(page, content)
  await page.getByRole('button', { name: /^(Upload|Replace) the list$/ }).click()
  return page.getByText(/^Uploaded /).innerText()
}

export async function eraseUser(page: Page, key: string) {
  await search(page, key)
  await button(page, 'Erase this user').click()
  await dialogButton(page, 'Erase permanently').click()
  await expect(page.getByRole('dialog').getByRole('status')).toContainText('Erased')
  await dialogButton(page, 'Close').click()
  await expect(page.getByRole('heading', { name: 'Users', exact: true })).toBeVisible()
}

async function takeSecret(page: Page, verb: string, label: string): Promise<string> {
  await dialogButton(page, verb).click()
  await expect(page.getByText('It cannot be shown again')).toBeVisible()
  const secret = await field(page, label).inputValue()
  await dialogButton(page, 'Close').click()
  return secret
}

export async function createKey(page: Page, name: string, use: 'public' | 'server'): Promise<string> {
  await openSettings(page, 'Write keys')
  await button(page, 'New write key').click()
  await field(page, 'Name').fill(name)
  await field(page, 'Used by').selectOption(use)
  return takeSecret(page, 'Create key', 'Write key')
}

export async function createToken(page: Page, name: string, scope: string): Promise<string> {
  await openSettings(page, 'API tokens')
  await button(page, 'New token').click()
  await field(page, 'Name').fill(name)
  await field(page, 'Scope').selectOption(scope)
  return takeSecret(page, 'Create token', 'Token')
}

/** Returns the generated password. */
export async function createAccount(page: Page, name: string, role: string): Promise<string> {
  await openSettings(page, 'Accounts')
  await button(page, 'New account').click()
  await field(page, 'Name').fill(name)
  await field(page, 'Role').selectOption(role)
  return takeSecret(page, 'Create account', 'Password')
}

/** Clicks a button, and then the confirmation in its dialog. */
export async function confirm(page: Page, opener: string, verb: string) {
  await button(page, opener).click()
  await dialogButton(page, verb).click()
  await expect(page.getByRole('dialog')).toHaveCount(0)
}
