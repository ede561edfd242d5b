// Tests the builder's menu of conditions, its groups, and its pickers of hours and dates.

import { expect, type Page, test } from '@playwright/test'
import { parse } from 'yaml'
import { conditionChips, findConditions } from '../src/console/rule/chips'
import { needsYaml } from '../src/console/rule/comparison'
import { forPlatform } from '../src/console/rule/device'
import { sentence } from '../src/console/rule/sentence'
import { read } from '../src/console/rule/text'
import { datesText, endOf, startOf } from '../src/console/timing/dates'
import { comparisonOf, everyHour, openHours, rangesOf } from '../src/console/timing/hours'
import { accessible } from './accessible'
import { Node } from './node'
import { applyDraft, click, option } from './steps/builder'

test.use({ timezoneId: 'Europe/Paris' })

let node: Node
let errors: string[]

test.beforeAll(async () => {
  node = await new Node().start()
})
test.afterAll(() => node[Symbol.asyncDispose]())
test.beforeEach(() => void (errors = []))
test.afterEach(() => expect(errors).toEqual([]))

const slot = (page: Page, id: string) => page.locator(`[data-slot="${id}"]`)
const field = (page: Page, label: string) => page.getByLabel(label, { exact: true })
const draftText = async (page: Page) => (await page.locator('.cm-line').allTextContents()).join('\n')
const expectDraft = (page: Page, key: string, want: unknown) =>
  expect.poll(async () => parse(await draftText(page))[key]).toEqual(want)

async function begin(page: Page, definition: string) {
  page.on('pageerror', (error) => errors.push(error.message))
  await page.goto(node.console + '#/edit')
  await page.locator('.cm-content').press('ControlOrMeta+a')
  await page.keyboard.insertText(definition)
}

/** Fills the blanks of a condition from the menu. */
function completed(condition: unknown) {
  const filled = JSON.parse(
    JSON.stringify(condition)
      .replace(/""|null/g, '"x"')
      .replace('{}', '{"x":1}'),
  )
  if (filled.attribute) filled.attribute = 'y' // x is an audience
  const lacksComparison = sentence(read(JSON.stringify({ when: filled }))).some((line) =>
    JSON.stringify(line).includes('…'),
  )
  return lacksComparison ? { ...filled, eq: '1' } : filled
}

test('every offered condition has controls, and reads as English in the builder and on its page', async ({
  request,
}) => {
  const code = /[{}[\]<>=*_…]|\w\.\w|undefined|null|match the condition|YAML/
  const offered = Object.entries({ ...conditionChips('account'), ...conditionChips('') })
  const definitions = offered.map(([, c], i) => JSON.stringify({ audience: `offered-${i}`, when: completed(c) }))
  const referenced = ['audience: x\nwhen: {event: x}', 'attribute: y\nvalue: {trait: x}']
  node.apply([...referenced, ...definitions].join('\n---\n'))

  for (const [i, [name, condition]] of offered.entries()) {
    const lines = sentence(read(definitions[i]!))
    const parts = lines.flatMap((line) => line.parts)
    const hasNothingToChoose = name === 'is not in a visit'
    expect
      .soft(
        lines.flatMap((line) => line.yaml ?? []),
        name,
      )
      .toEqual([])
    expect
      .soft(
        parts.every((part) => typeof part === 'string'),
        name,
      )
      .toBe(hasNothingToChoose)
    const comparesItself = parts.some((part) => typeof part !== 'string' && part.kind === 'value' && !part.key)
    expect.soft(comparesItself && needsYaml(condition), name).toBe(false)
    expect.soft(parts.map((part) => (typeof part === 'string' ? part : part.text)).join(' '), name).not.toMatch(code)

    const { rule } = await (await request.get(`${node.console}console/definition?key=offered-${i}`)).json()
    expect.soft(rule.map((line: { text: string }) => line.text).join(' '), name).not.toMatch(code)
  }
})

test('a search finds conditions by name, group and synonym', () => {
  const found = (search: string, scope = '') =>
    findConditions(scope, search).flatMap((group) => group.conditions.map(([name]) => name))
  expect(found(' Trait CH')).toEqual(['had a trait change'])
  expect(found('groups')).toEqual(['any of these', 'none of these'])
  expect(found('phone')).toEqual(['device type'])
  expect(found('phone', 'account')).toEqual([])
})

test('a new condition reads screens if there is only an app', () => {
  const { country } = conditionChips('')
  expect(forPlatform(country, [{ type: 'screen' }])).toMatchObject({ of: { type: 'screen' } })
  expect(forPlatform(country, [{ type: 'screen' }, { type: 'page' }])).toMatchObject({ of: { type: 'page' } })
})

test('every range of hours is read back as it was chosen', () => {
  const ranges = everyHour.flatMap((from) => everyHour.map((last): [number, number] => [from, last + 1]))
  const chosen = ranges.filter(([from, until]) => from !== until)
  expect(chosen.flatMap((range) => rangesOf(openHours(comparisonOf(range))!))).toEqual(chosen)
})

test('dates follow the clocks of their zone', () => {
  const tz = 'Europe/Paris'
  expect(endOf({ end: '2027-03-28', tz })).toBe(Date.parse('2027-03-28T22:00Z'))
  expect(startOf({ start: '2027-03-28T02:30', tz }), 'skipped').toBe(Date.parse('2027-03-28T01:00Z'))
  expect(startOf({ start: '2027-10-31T02:30', tz }), 'repeated').toBe(Date.parse('2027-10-31T00:30Z'))
  expect(startOf({ start: '2027-10-31', tz: 'Europe/Par' })).toBeUndefined()
  expect(datesText({ end: '2027-11-30T23:30Z', tz })).toBe('until 1 Dec 2027, 00:30 (Europe/Paris time)')
})

test('a click exchanges "and" and "or"', async ({ page }) => {
  const [a, b, c] = [{ event: 'A' }, { event: 'B' }, { event: 'C' }]
  await begin(page, 'audience: a\nwhen:\n  all:\n    - event: A\n    - event: B # kept\n    - event: C\n')
  await slot(page, 'when.all.2 join').click()
  await click(page, '“or” between these two')
  await expectDraft(page, 'when', { all: [a, { any: [b, c] }] })
  await slot(page, 'when.all.1 join').click()
  await expectDraft(page, 'when', { any: [a, { any: [b, c] }] })
  await expect(slot(page, 'when.any.1 join')).toBeFocused()

  await option(page, 'match any', 'Add to this group')
  await page.keyboard.type('guest\n')
  await slot(page, 'when.any.1.any.1 join').click()
  await click(page, '“and” between all of them')
  await expectDraft(page, 'when', { any: [a, { all: [b, c, { user: 'anonymous' }] }] })
  expect(await draftText(page)).toContain('# kept')
})

test('an app’s version and country outlast a backend’s event', async ({ page }) => {
  for (const [user, version] of Object.entries({ ann: '1.9', bob: '1.10' })) {
    const context = { app: { version }, location: { country: 'NO' } }
    node.run('publish', user, JSON.stringify({ type: 'screen', name: 'Home', context }))
    node.run('publish', user, '{"event": "Invoice Sent"}')
  }
  node.run('publish', 'cy', '{"type": "page", "name": "Home", "context": {"location": {"country": "DE"}}}')
  await begin(page, 'audience: outdated\nwhen:\n')
  await click(page, 'Add a condition')
  await accessible(page)
  await page.keyboard.type('version\n')
  await field(page, 'Value').pressSequentially('1.10\n')
  await click(page, 'country')
  await expect(page.getByRole('group', { name: 'Suggested values' })).toContainText('DE')
  await field(page, 'Value').pressSequentially('NO\n')
  await click(page, 'page on the site')
  await click(page, 'screen in the app')
  await expect(page.getByRole('region', { name: 'Impact preview' }).getByRole('link')).toHaveText(['ann'])
})

test('a picker changes only what was picked', async ({ page }) => {
  const time = { hour: [9, 14], weekday: 'sat', tz: { trait: 'zone', else: 'US/Eastern' } }
  const schedule = { start: '2097-11-26T09:00:30Z', tz: 'Asia/Tokyo', announce: true }
  await begin(page, `audience: a\nwhen: ${JSON.stringify({ time })}\nschedule: ${JSON.stringify(schedule)}`)
  await slot(page, 'when time').click()
  await expect(field(page, 'If unknown')).toHaveValue('US/Eastern')
  await expect(field(page, 'Saturday')).toBeDisabled()
  await field(page, 'If unknown').selectOption('UTC')
  await expectDraft(page, 'when', { time: { ...time, tz: { trait: 'zone', else: 'UTC' } } })
  await click(page, 'Replace with one range')
  await field(page, 'From').selectOption('22:00')
  await field(page, 'Time zone').selectOption('Asia/Tokyo')
  await click(page, 'Done')
  await expect(slot(page, 'when time')).toHaveText('from 22:00 to 10:00 on Saturday (Asia/Tokyo time)')

  await slot(page, 'schedule schedule').click()
  await expect(field(page, 'Start time')).toHaveValue('18:00')
  await field(page, 'End date').pressSequentially('11302097')
  await expectDraft(page, 'schedule', { ...schedule, end: '2097-11-30' })
})

test('dates and sending hours are set by clicks, and read the same once applied', async ({ page }) => {
  await begin(page, 'audience: sale\nwhen: {trait: plan, eq: pro}\n')
  await click(page, 'start and end dates')
  await field(page, 'Start time').fill('10:00')
  await field(page, 'Start date').fill('2097-11-26')
  await field(page, 'End date').fill('2097-11-25')
  await click(page, 'Done')
  await expect(page.getByText('The end must be after the start.')).toBeVisible()
  await field(page, 'End date').fill('2097-11-30')
  await click(page, 'Done')
  await click(page, 'sending hours')
  await slot(page, 'enter_during enter_during').click()
  await field(page, 'Until').selectOption('20:00')
  await field(page, 'Sunday').uncheck()
  await accessible(page)
  await click(page, 'Done')

  const texts = [
    'from 26 Nov 2097, 10:00 until the end of 30 Nov 2097 (Europe/Paris time)',
    'from 09:00 to 20:00 on Monday to Saturday (each person’s time zone, or else Europe/Paris time)',
  ]
  for (const name of texts) await expect(page.getByRole('button', { name, exact: true })).toBeVisible()
  await applyDraft(page)
  for (const text of texts) await expect(page.getByRole('group', { name: 'Dates and hours' })).toContainText(text)
})

test('the impact preview shows a user whom a node of 0.8.0 lists as exiting and entering', async ({ page }) => {
  node.run('publish', 'dee', '{"event": "Twice"}')
  await page.route('**/v1/preview', async (route) => {
    const json = await (await route.fetch()).json()
    json.people = json.people.flatMap((person: object) => [{ ...person, enters: false }, person])
    await route.fulfill({ json })
  })
  await begin(page, 'audience: a\nwhen: {event: Twice}\n')
  const listed = page.getByRole('region', { name: 'Impact preview' }).getByRole('listitem')
  await expect(listed).toHaveText([/^deeexits/, /^deeenters/])
  await page.unrouteAll({ behavior: 'ignoreErrors' })
})
