import { expect, type Page, test as base } from '@playwright/test'
import { parse } from 'yaml'
import { forBuilder, inWords } from '../src/console/rule/findings'
import { Node, publish } from './node'

const bookings: [id: string, cabin: string, coupon: string, day: string][] = [
  ['u_1', 'business', 'SPRING', '2025-10-31T18:00:00Z'],
  ['u_2', 'business', '', '2025-11-01T09:00:00Z'],
  ['u_3', 'BUSINESS', '', '2025-11-30T21:00:00Z'],
  ['u_4', 'premium economy', ' ', '2025-12-01T08:00:00Z'],
  ['a_5', 'premium_economy ', '', '2025-12-02T08:00:00Z'],
]

const test = base.extend<{ node: Node }>({
  node: [
    async ({ page }, use) => {
      await using node = await new Node().start()
      const send = (id: string, fields: object) =>
        publish(
          node.nats,
          `events.${id}`,
          JSON.stringify({ [id[0] === 'u' ? 'userId' : 'anonymousId']: id, ...fields }),
        )
      for (const [id, cabin, coupon, departs] of bookings) {
        await send(id, { event: 'Booked', properties: { cabin, coupon, departs } })
      }
      await send('u_1', { event: 'Seat Chosen' })
      await send('u_2', { event: 'Seat Chosen' })
      await send('u_3', { event: 'seat_chosen' })
      const errors: string[] = []
      page.on('pageerror', (error) => errors.push(error.message))
      await page.goto(node.console + '#/edit')
      await use(node)
      expect(errors).toEqual([])
    },
    { auto: true },
  ],
})

const preview = (page: Page) => page.getByRole('region', { name: 'Impact preview' })
const comparison = (page: Page) => page.getByRole('combobox', { name: 'Comparison' })
const slot = (page: Page, id: string) => page.locator(`[data-slot="${id}"]`)
const button = (page: Page, name: string | RegExp) => page.getByRole('button', { name })
const draftText = async (page: Page) => (await page.locator('.cm-line').allTextContents()).join('\n')
const draftRule = async (page: Page) => parse(await draftText(page)).when

async function filterBookings(page: Page, property: string) {
  await button(page, 'performed an event').click()
  await page.getByRole('option', { name: 'Booked' }).click()
  await slot(page, 'when more').click()
  await button(page, 'Filter by property').click()
  await page.getByRole('option', { name: property }).click()
}

test('the spellings of a value or a name are one choice', async ({ page }) => {
  await filterBookings(page, 'cabin')
  const suggested = page.getByRole('group', { name: 'Suggested values' }).getByRole('button')
  await expect(suggested).toHaveText([
    'business 2 spellings, seen 3 times',
    'premium economy 2 spellings, seen 2 times',
  ])
  await suggested.first().click()
  await expect(slot(page, 'when where.cabin')).toHaveText('cabin is business, ignoring case')
  await expect(preview(page)).toContainText('+3')

  await slot(page, 'when where.cabin').click()
  await comparison(page).selectOption('is one of')
  await suggested.last().click()
  const cabins = ['business', 'premium economy', 'premium_economy ']
  expect((await draftRule(page)).where).toEqual({ cabin: { in: cabins, ci: true } })
  await expect(preview(page)).toContainText('+5')
  await button(page, 'Remove “business”').click()
  await page.getByRole('combobox', { name: 'Spelling' }).selectOption('only this spelling')
  expect((await draftRule(page)).where).toEqual({ cabin: { in: cabins.slice(1), ci: false } })

  await button(page, 'Discard').click()
  await button(page, 'performed an event').click()
  await expect(page.getByRole('option', { name: /seat/i })).toHaveText(/Seat Chosen\s+2 spellings\s+3/)
  await page.getByRole('option', { name: /seat/i }).click()
  expect((await draftRule(page)).event).toEqual(['Seat Chosen', 'seat_chosen'])
})

test('“is set” leaves out empty values, and guests are told from known users', async ({ page }) => {
  await filterBookings(page, 'coupon')
  await expect(slot(page, 'when where.coupon')).toHaveText('coupon is set')
  await expect(preview(page)).toContainText('+1')
  await comparison(page).selectOption('is not set')
  await button(page, 'Done').click()
  await button(page, 'Add a condition').click()
  await button(page, 'is a known user').click()
  await expect(preview(page)).toContainText('+3')
  await slot(page, 'when.all.1 user').click()
  await button(page, 'anonymous visitors').click()
  await expect(preview(page)).toContainText('+1')
  expect((await draftRule(page)).all[1]).toEqual({ user: 'anonymous' })
})

test('a date has the operators for dates, and its days are whole', async ({ page }) => {
  await filterBookings(page, 'departs')
  await expect(comparison(page).locator('option[value=between], option[value=lt]')).toHaveCount(0)
  await comparison(page).selectOption('is after')
  await page.getByLabel('Day', { exact: true }).fill('2025-10-31')
  await button(page, 'Add an end').click()
  await page.getByLabel('Day', { exact: true }).fill('2025-12-01')
  await expect(slot(page, 'when where.departs')).toHaveText('departs is after 2025-10-31 and is before 2025-12-01')
  await expect(preview(page)).toContainText('+2')
})

test('a finding’s button edits the draft, and stores nothing', async ({ page, node }) => {
  node.apply('audience: front\nwhen:\n  event: Booked # from all apps\n  where: {cabin: business}\n  within: 1d\n')
  const stored = node.run('get', 'front')
  await page.goto(node.console + '#/edit/front')
  const finding = page.locator('.finding', { hasText: /BUSINESS/ })
  await expect(finding).toContainText('cabin misses 1 of 3 values')
  expect(await finding.innerText()).not.toContain('ci:')
  await expect(page.getByRole('region', { name: 'Draft' })).toBeHidden()

  await finding.getByRole('button').click()
  await expect(preview(page)).toContainText('+1')
  await expect(finding).toBeHidden()
  expect(await draftText(page)).toContain('event: Booked # from all apps')
  expect(node.run('get', 'front')).toBe(stored)

  await button(page, /^Apply/).click()
  await expect(page.getByRole('region', { name: 'Members' }).getByRole('link')).toHaveCount(3)
})

base('the builder’s findings advise no YAML, and leave out the servers’ memory', () => {
  const said = (remedy: string) => forBuilder({ severity: 'warning', message: 'it is odd', remedy })
  for (const remedy of ['write within: with a duration', 'add version: true beside gt', 'write {trait: NAME, ...}']) {
    expect(said(remedy)).toEqual({ words: 'It is odd.', details: expect.stringContaining(remedy.slice(1)) })
  }
  expect(said('put the lower bound first')).toEqual({ words: 'It is odd. Put the lower bound first.' })
  expect(said('write {user: known}').words).toContain('“is a known user”')
  const remedy = 'each costs NATS memory, which `usher doctor` projects; to save it, shorten it'
  expect(inWords({ message: 'a keeps anonymous visitors', remedy })).toBe('')
})
