// Steps of the first run and the builder, by clicks.

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, type Page } from '@playwright/test'
import { conditionChips, settingChips } from '../../src/console/rule/chips'

export const password = 'a long password'

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true })
const definition = (page: Page) => page.getByRole('region', { name: 'Definition' })
const popover = (page: Page) => definition(page).getByRole('dialog')

async function go(page: Page, hash: string) {
  await page.goto(page.url().split('#')[0] + hash)
}

/** Opens the `setup` link of the node's banner, and creates the account. The page is then signed in. */
export async function createAdmin(page: Page, setupLink: string, name = 'ada') {
  await page.goto(setupLink)
  await page.getByLabel('Account name').fill(name)
  await page.getByLabel('Password').fill(password)
  await button(page, 'Create account').click()
  await expect(page.getByText(`You are signed in as ${name}.`)).toBeVisible()
}

/** Returns the public key. */
export async function createWriteKey(page: Page): Promise<string> {
  await button(page, 'Create write key').click()
  const key = page.getByRole('textbox', { name: 'Write key' })
  await expect(key).toHaveValue(/^public_/)
  return key.inputValue()
}

/** Returns the clipboard's text. */
export async function copySnippet(page: Page): Promise<string> {
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await button(page, 'Copy snippet').click()
  await expect(button(page, 'Copied')).toBeVisible()
  return page.evaluate(() => navigator.clipboard.readText())
}

/** Opens a page with the snippet in a new tab. The SDK comes from node_modules instead of its CDN. */
export async function visitSite(page: Page, snippet: string, path: string): Promise<Page> {
  const site = await page.context().newPage()
  const server = createServer((_, response) => {
    response.writeHead(200, { 'Content-Type': 'text/html; charset=utf-8', Connection: 'close' }).end(snippet)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  site.on('close', () => server.close())
  await site.route('https://cdn.jsdelivr.net/npm/**', (route) =>
    route.fulfill({
      path: new URL(route.request().url()).pathname.replace(/^\/npm\/(.*)@[\d.]+\//, 'node_modules/$1/'),
    }),
  )
  await site.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`)
  return site
}

export async function awaitFirstEvent(page: Page, name: string) {
  await expect(page.getByRole('region', { name: 'See the first event' })).toContainText(name)
}

/** Opens a recipe in the builder. `names` maps the recipe's names to the site's. */
export async function pickRecipe(page: Page, recipe: string, names: Record<string, string> = {}) {
  await page.getByRole('group', { name: 'Recipes' }).getByRole('button', { name: recipe }).click()
  for (const [example, name] of Object.entries(names)) await page.getByLabel(`“${example}”`).selectOption(name)
  await button(page, 'Open in the builder').click()
  await expect(page.getByRole('textbox', { name: 'Name' })).toHaveValue(recipe)
}

export async function newAudience(page: Page, name: string) {
  await go(page, '#/edit')
  await page.getByRole('textbox', { name: 'Name' }).fill(name)
}

/** Switches an audience's page to editing mode, unless it is in it. */
export async function edit(page: Page) {
  if (!page.url().includes('#/edit')) await page.getByRole('link', { name: 'Edit', exact: true }).click()
  await expect(definition(page)).toBeVisible()
}

export async function newAttribute(page: Page, name: string) {
  await go(page, '#/attributes')
  await page.getByRole('link', { name: 'New attribute' }).click()
  await page.getByRole('textbox', { name: 'Name' }).fill(name)
}

/** Clicks a condition or setting in its menu, a chip, an underlined word or an entry of the open popover, then picks each name from the list that opens. */
export async function click(page: Page, text: string, ...names: string[]) {
  if (text in conditionChips('') || text in conditionChips('account')) await button(page, 'Add a condition').click()
  if (settingChips('').some(([name]) => name === text)) await button(page, 'Add a setting').click()
  const within = (await popover(page).count()) ? popover(page) : definition(page)
  await within.getByRole('button', { name: text, exact: true }).last().click()
  for (const name of names) await pick(page, name)
}

/** Picks a name that the node has seen. */
export async function pick(page: Page, name: string) {
  await popover(page)
    .getByRole('option')
    .filter({ has: page.getByText(name, { exact: true }) })
    .click()
}

/** Types a name, whether or not the node has seen it. */
export async function typeName(page: Page, name: string) {
  await popover(page).getByRole('combobox').fill(name)
  await page.keyboard.press('Enter')
}

/** Chooses an entry in the menu of the last line that starts with some words. */
export async function option(page: Page, line: string, entry: string, ...names: string[]) {
  await page
    .getByRole('button', { name: `Options for: ${line}` })
    .last()
    .click()
  await click(page, entry, ...names)
}

/** Fills the open duration popover with, for example, `7 days`. */
export async function setDuration(page: Page, duration: string) {
  const [amount, unit] = duration.split(' ')
  await page.getByLabel('Amount').fill(amount!)
  await page.getByLabel('Unit').selectOption({ label: unit!.replace(/s?$/, 's') })
  await click(page, 'Done')
}

/** Adds a carried field. `value` is an entry such as `the last value of a property`, followed by the names to pick. */
export async function carry(page: Page, field: string, value: string, ...names: string[]) {
  await click(page, 'carry data')
  await page.getByRole('textbox', { name: 'Field name' }).fill(field)
  await click(page, value, ...names)
}

export async function setHoldout(page: Page, percent: number) {
  await click(page, 'holdout')
  await click(page, '10%')
  await page.getByLabel('Percent').fill(String(percent))
  await click(page, 'Done')
}

/** `within` is as for setDuration. The event and the property need not have been seen. */
export async function setGoal(page: Page, event: string, { within, sum }: { within?: string; sum?: string } = {}) {
  await click(page, 'goal')
  await typeName(page, event)
  if (within) {
    await page.locator('[data-slot="goal within"]').click()
    await setDuration(page, within)
  }
  if (sum) {
    await option(page, 'The goal is', 'Measure revenue')
    await typeName(page, sum)
  }
}

/** Applies the draft of a new audience. `question` is the title of a dialog that is expected first. */
export async function applyDraft(page: Page, question?: string) {
  await expect(page.getByRole('region', { name: 'Impact preview' })).toContainText('all users evaluated')
  await page.getByRole('button', { name: /^Apply/ }).click()
  if (question) await page.getByRole('dialog', { name: question }).getByRole('button', { name: 'Apply anyway' }).click()
  await expect(page.getByRole('region', { name: 'Rule' })).toBeVisible()
  await expect(page.getByText(/, version 1/)).toBeVisible()
}
