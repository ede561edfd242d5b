import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, type Page, test as base } from '@playwright/test'
import { parse } from 'yaml'
import { addFilter, parseOperand, setOperator } from '../src/console/rule/comparison'
import { Node } from './node'

/** Every test gets a node with a few events, and fails on any page error. */
const test = base.extend<{ node: Node }>({
  node: async ({ page }, use) => {
    await using node = await new Node().start()
    node.run('publish', 'u_1', '{"event": "Viewed", "properties": {"category": "shoes", "price": 10}}')
    node.run('publish', 'u_2', '{"event": "Viewed", "properties": {"category": "books", "price": 20}}')
    node.run('publish', 'u_3', '{"event": "Viewed", "properties": {"category": "books", "price": 30}}')
    const errors: string[] = []
    page.on('pageerror', (error) => errors.push(error.message))
    await page.goto(node.console + '#/edit')
    await use(node)
    expect(errors).toEqual([])
  },
})

const editor = (page: Page) => page.getByRole('textbox', { name: 'YAML' })
const preview = (page: Page) => page.getByRole('region', { name: 'Impact preview' })
const comparison = (page: Page) => page.locator('select[aria-label=Comparison]')
const value = (page: Page) => page.locator('input[aria-label=Value]')
const slot = (page: Page, id: string) => page.locator(`[data-slot="${id}"]`)
const button = (page: Page, name: string | RegExp) => page.getByRole('button', { name })

const draftText = async (page: Page) => (await page.locator('.cm-line').allTextContents()).join('\n')
const draftRule = async (page: Page): Promise<unknown> => parse(await draftText(page)).when

async function typeDefinition(page: Page, text: string) {
  await page.locator('.cm-content').press('ControlOrMeta+a')
  await page.keyboard.insertText(text)
}

const typeRule = (page: Page, when: unknown) => typeDefinition(page, `audience: a\nwhen: ${JSON.stringify(when)}`)

/** Fails unless the server's parser accepts every rule. */
function validate(node: Node, rules: unknown[]) {
  const file = join(node.data, 'rules.yaml')
  writeFileSync(file, rules.map((when, i) => `audience: a${i}\nwhen: ${JSON.stringify(when)}\n`).join('---\n'))
  node.run('apply', '--dry-run', '--count=false', file)
}

/** For each menu entry: the text to type, and the comparison that it must produce. */
type Cases = Record<string, [typed: string | undefined, want: Record<string, unknown>]>

const counts: Cases = {
  neq: ['2', { neq: 2 }],
  eq: ['3', { eq: 3 }],
  in: ['1, 2', { in: [1, 2] }],
  not_in: ['3,4', { not_in: [3, 4] }],
  gte: ['5', { gte: 5 }],
  gt: ['6', { gt: 6 }],
  lte: ['7', { lte: 7 }],
  lt: ['8', { lt: 8 }],
  between: ['1, 9', { between: [1, 9] }],
}
const numbers: Cases = {
  ...counts,
  exists: [undefined, { exists: true }],
  not_exists: [undefined, { exists: false }],
}
const fixedValues: Cases = {
  ...counts,
  blank: [undefined, { blank: true }],
  not_blank: [undefined, { blank: false }],
  contains: ['12', { contains: '12' }],
  not_contains: ['a, b', { not_contains: 'a, b' }],
  starts_with: ['true', { starts_with: 'true' }],
  ends_with: ['a: #b', { ends_with: 'a: #b' }],
  matches: ['^[a-z]{2}', { matches: '^[a-z]{2}' }],
  before: ['2030-01-01T00:00:00Z', { before: '2030-01-01T00:00:00Z' }],
  after: ['2020-01-01T00:00:00Z', { after: '2020-01-01T00:00:00Z' }],
  includes: ['007', { includes: '007' }],
  includes_any: ['a, b', { includes_any: ['a', 'b'] }],
  includes_all: ['c, d', { includes_all: ['c', 'd'] }],
}
const anyValues: Cases = {
  ...fixedValues,
  within_last: ['3', { within_last: '3d' }],
  within_next: ['2', { within_next: '2d' }],
  more_than_ago: ['4', { more_than_ago: '4d' }],
}

type Kind = [slot: string, cases: Cases, rule: (comparison: Record<string, unknown>) => unknown]

const where = (c: Record<string, unknown>) => ({ where: { price: 'eq' in c ? c.eq : c } })
const aggregate = (word: string, cases: Cases): Kind => [
  'when ',
  cases,
  (c) => ({ [word]: 'price', of: 'Viewed', ...c }),
]

const kinds: Kind[] = [
  ['when where.price', anyValues, (c) => ({ event: 'Viewed', ...where(c) })],
  ['when where.price', anyValues, (c) => ({ page: 'Pricing', ...where(c) })],
  ['when where.price', anyValues, (c) => ({ screen: 'Cart', ...where(c) })],
  ['when where.price', anyValues, (c) => ({ sum: 'price', of: 'Viewed', gte: 1, ...where(c) })],
  ['when.sequence.0 where.price', anyValues, (c) => ({ sequence: [{ event: 'A', ...where(c) }, { event: 'B' }] })],
  [
    'when.sequence.1 where.price',
    anyValues,
    (c) => ({ sequence: [{ event: 'A' }, { absent: 'B', for: '2m', ...where(c) }] }),
  ],
  ['when.any.1 ', anyValues, (c) => ({ any: [{ event: 'A' }, { trait: 'plan', ...c }] })],
  ['when ', anyValues, (c) => ({ context: 'locale', ...c })],
  ['when where.price', anyValues, (c) => ({ trait: 'orders', some: where(c).where })],
  ['when ', numbers, (c) => ({ session: 'pages', ...c })],
  ['when ', fixedValues, (c) => ({ session: 'entry.page', ...c })],
  ...['sum', 'avg', 'min', 'max'].map((word) => aggregate(word, numbers)),
  ...['first', 'last'].map((word) => aggregate(word, fixedValues)),
  aggregate('distinct', counts),
]

/** Selects each entry of the open operator menu, fills in its value and returns the YAML. One round trip keeps it fast. */
const tryOperators = (page: Page, cases: Cases) =>
  comparison(page).evaluate(async (menu: HTMLSelectElement, cases) => {
    const enter = (field: HTMLInputElement | HTMLSelectElement, text: string, event: string) => {
      field.value = text
      field.dispatchEvent(new Event(event, { bubbles: true }))
      return new Promise<void>((updated) => queueMicrotask(updated)) // Svelte's update is queued before this
    }
    const yaml = document.querySelector('.yaml > div')!.shadowRoot!
    const drafts: Record<string, string> = {}
    for (const op of [...menu.options].map((option) => option.value).reverse()) {
      await enter(menu, op, 'change')
      const typed = cases[op]?.[0]
      if (typed) await enter(menu.form!.querySelector('input')!, typed, 'input')
      drafts[op] = [...yaml.querySelectorAll('.cm-line')].map((line) => line.textContent).join('\n')
    }
    return drafts
  }, cases)

test('every operator of every condition kind', async ({ page, node }) => {
  const produced: unknown[] = []
  for (const [id, cases, rule] of kinds) {
    await typeRule(page, rule({ eq: 1 }))
    await slot(page, id).click()
    const drafts = await tryOperators(page, cases)
    expect(Object.keys(drafts).sort(), JSON.stringify(rule({}))).toEqual(Object.keys(cases).sort())
    const want = Object.values(cases).map(([, comparison]) => rule(comparison))
    expect(Object.keys(cases).map((op) => parse(drafts[op]!).when)).toEqual(want)
    produced.push(...want)
    await comparison(page).press('Escape')
  }

  await typeRule(page, { event: 'Viewed', count: 2 })
  await slot(page, 'when count').click()
  for (const op of ['eq', 'neq', 'gt', 'lt', 'lte', 'gte']) {
    await page.getByRole('dialog').getByRole('combobox').selectOption(op)
    expect(await draftRule(page)).toEqual({ event: 'Viewed', count: { [op]: 2 } })
    produced.push(await draftRule(page))
  }
  validate(node, produced)
})

test('a closed editor returns the focus to its word, unless the user has moved it', async ({ page, node }) => {
  await typeRule(page, { trait: 'plan', eq: 1 })
  await slot(page, 'when ').click()
  await comparison(page).press('Escape')
  await expect(slot(page, 'when ')).toBeFocused()

  await slot(page, 'when ').click()
  await comparison(page).evaluate(
    async (menu, yaml) => {
      menu.dispatchEvent(new KeyboardEvent('keydown', { key: 'Escape', bubbles: true }))
      yaml!.focus()
      await new Promise(requestAnimationFrame)
    },
    await editor(page).elementHandle(),
  )
  await expect(comparison(page)).toBeHidden()
  await expect(editor(page)).toBeFocused()
  validate(node, [await draftRule(page)])
})

test('every editor of the other condition kinds opens', async ({ page, node }) => {
  node.apply('audience: other\nwhen: {event: Viewed}\n')
  const when = {
    all: [
      { event: 'Viewed', count: { between: [1, 3] }, where: { count: 1, page: ['a', 'b'] }, since: 'Bought' },
      {
        sequence: [
          { as: 'v', event: 'Viewed' },
          { event: 'Added', where: { sku: { ref: 'v.sku' } }, within: '1m' },
        ],
      },
      { none: [{ audience: 'other' }, { session: 'duration', gte: '5m' }] },
      { not: { type: 'identify' } },
      { at_least: { n: 1, of: [{ page: 'A' }, { page: 'B' }] } },
      { held: { trait: 'plan', eq: 'free' }, for: '1s' },
      { time: { hour: { gte: 9 } } },
      { bucket: { percent: 10, salt: 'a' } },
    ],
  }
  await typeRule(page, when)
  await expect(preview(page)).toBeVisible()
  const slots = await page.locator('[data-slot]:not([data-slot$=" join"])').all()
  expect(slots.length).toBeGreaterThan(25)
  for (const one of slots) {
    await one.press('Enter')
    await expect(page.getByRole('dialog')).toHaveCount(1)
    await page.getByRole('dialog').press('Escape')
    await expect(one).toBeFocused()
  }
  expect(await draftRule(page)).toEqual(when)
})

test('a change of a trait is built from the menus', async ({ page, node }) => {
  await button(page, 'Add a condition').click()
  await button(page, 'had a trait change').click()
  await page.getByRole('combobox', { name: 'Property' }).fill('plan')
  await page.keyboard.press('Enter')
  await expect(comparison(page).locator('option[value=within_last]')).toHaveCount(0)
  await value(page).pressSequentially('free')
  await page.keyboard.press('Enter')
  await slot(page, 'when more').click()
  await button(page, 'Require an earlier value').click()
  await comparison(page).selectOption('is one of')
  await value(page).pressSequentially('pro, team')
  await page.keyboard.press('Enter')

  await expect(slot(page, 'when from')).toHaveText('is pro or team')
  const rule = await draftRule(page)
  expect(rule).toEqual({ changed: 'plan', from: { in: ['pro', 'team'] }, to: 'free', within: '7d' })
  validate(node, [rule])
})

test('Apply stores the draft that was previewed', async ({ page, node }) => {
  await button(page, 'performed an event').click()
  await page.getByRole('option', { name: 'Viewed' }).click()
  await slot(page, 'when more').click()
  await button(page, 'Filter by property').click()
  await page.getByRole('combobox', { name: 'Property' }).fill('category')
  await page.keyboard.press('Enter')
  await comparison(page).selectOption('is not')
  await value(page).pressSequentially('shoes')
  await expect(preview(page)).toContainText('all users evaluated')
  await expect(preview(page)).toContainText('+2')

  // While the next preview is held back, the previous one must be gone and Apply must wait.
  const { promise: released, resolve: release } = deferred()
  let previewed = ''
  await page.route('**/console/check', (route) => released.then(() => route.continue()))
  page.on('request', (request) => {
    if (request.url().endsWith('/preview') && !previewed && !request.postData()!.includes('neq')) {
      previewed = request.postDataJSON().definitions
    }
  })
  await comparison(page).selectOption('is')
  await expect(preview(page)).toBeHidden()
  await button(page, /^Apply/).click()
  await expect(button(page, 'Apply without waiting')).toBeVisible()
  expect(() => node.run('get', 'new-audience')).toThrow()
  release()

  await expect(page.getByRole('region', { name: 'Members' }).getByRole('link')).toHaveText(['u_1'])
  const stored = await (await page.request.get(node.console + 'console/definition?key=new-audience')).json()
  expect(stored.yaml).toBe(previewed)
  expect(parse(stored.yaml).when.where).toEqual({ category: 'shoes' })
})

function deferred() {
  let resolve = () => {}
  const promise = new Promise<void>((done) => (resolve = done))
  return { promise, resolve }
}

test('half-typed YAML causes no page error', async ({ page, node }) => {
  const rules = [
    '{all: [ev, 3, null, [a]]}',
    '{sequence: [null, x, 3]}',
    '{at_least: {of: 3}, any: x}',
    '{event: *unknown}',
    '&loop {all: [*loop]}',
    '{event: A, where: 3, count: x, within: [], since: {}}',
    '{event: [',
  ]
  for (const text of ['text', '- list', 'name: *unknown', ...rules.map((when) => `audience: a\nwhen: ${when}`)]) {
    await typeDefinition(page, text)
    await page.getByRole('textbox', { name: 'Name' }).press('x')
  }
  await typeRule(page, { event: 'Viewed' })
  await expect(editor(page)).toContainText('Viewed')
  await expect(preview(page)).toContainText('+3')
  expect(() => node.run('get', 'a')).toThrow()

  // Typed YAML without `public` is hidden too.
  await button(page, /^Apply/).click()
  await expect(page.getByText('a, version 1')).toBeVisible()
  expect(parse(node.run('get', 'a')).public).toBe(false)
})

base('typed text becomes a number only if nothing is lost', () => {
  const typed = ['49.90', '-3', '.5', '01234', '1e5', '0x10', '12345678901234567890', '-', 'true']
  const want = [49.9, -3, 0.5, '01234', '1e5', '0x10', '12345678901234567890', '-', true]
  expect(typed.map((text) => parseOperand(text, 'eq'))).toEqual(want)
  expect(parseOperand('42, true', 'in', 'text')).toEqual(['42', 'true'])
})

base('editing one operator keeps the others, the options and the comments', () => {
  const yaml = 'when:\n  event: A # why\n  where: {price: {gte: 50, lte: 150}, name: {eq: x, ci: true}}\n'
  const filter = (name: string) => ['when', 'where', name]
  expect(setOperator(yaml, filter('price'), 'gte', 'gt', 60)).toBe(yaml.replace('gte: 50', 'gt: 60'))
  expect(setOperator(yaml, filter('name'), 'eq', 'eq', 'y')).toBe(yaml.replace('eq: x', 'eq: y'))
  expect(addFilter(yaml, ['when'], 'price')).toBe(yaml)
  expect(addFilter('when:\n  event: A # why\n', ['when'], 'b')).toContain('# why')
})
