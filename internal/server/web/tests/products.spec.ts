// The builder's and the templates' decisions about models, without a browser.

import { expect, test } from '@playwright/test'
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { available, lackOfProducts, productsOf } from '../src/console/campaign/products'
import { audienceText, Site, type Template, templates } from '../src/console/campaign/templates'
import type { Named, Property } from '../src/console/catalog'
import { columnsOf, type Model, setColumnOperator } from '../src/console/rule/models'
import { setDrop } from '../src/console/rule/prices'
import { allLines } from '../src/console/rule/settings'
import { plain, read } from '../src/console/rule/text'
import { setWithWaits } from '../src/console/rule/waits'
import { documentOf, formOf, keyColumn } from '../src/console/sources/form'
import { percent } from '../src/console/sources/words'

function column(name: string, ...seen: unknown[]): Property {
  const values = seen.map((value) => ({ value, share: 1 / seen.length }))
  return { name, kind: typeof seen[0] === 'number' ? 'number' : 'text', share: 1, distinct: seen.length, values }
}

function products(...columns: Property[]): Model {
  return { name: 'product', ids: ['product_id'], key: 'id', matches: [], properties: [column('id', 'a'), ...columns] }
}

const shop = products(column('name', 'Hat'), column('Unit Price', '20.00'), column('in_stock', true), column('cost', 3))

const siteWith = (models: Model[], seen: Named[] = []): Site => new Site(seen, []).withTables({ models })

const template = (name: string): Template => templates.find((t) => t.name === name)!

const textOf = (name: string): string => audienceText(template(name).definition(siteWith([shop]), 'email'))

function words(yaml: string): string[] {
  const text = (part: string | { text: string }): string => (typeof part === 'string' ? part : part.text)
  return allLines(read(yaml)).map((line) => (line.yaml ? 'YAML' : line.parts.map(text).join(' ').trim()))
}

test('columns are offered under the ids that an event carries', () => {
  const matches = [{ path: 'items.sku', events: 1, unmatched: 0, eventNames: ['Ordered'] }]
  const model = { ...products(column('brand', 'Acme')), ids: ['items.sku', 'product_id'], matches }
  const offered = (event: string, ...properties: string[]): string[] =>
    columnsOf([model], event, properties).map(({ name }) => name)
  expect(offered('Viewed', 'product_id')).toEqual(['product_id.brand'])
  expect(offered('Ordered', 'total')).toEqual(['items.sku.brand'])
  expect(offered('Searched', 'query')).toEqual([])
})

test('a negated column needs a row, for as long as it is negated', () => {
  const cases: [before: string, from: string, to: string, after: unknown][] = [
    ['{blank: false}', 'blank', 'neq', { neq: 'A', exists: true }],
    ['A', 'eq', 'not_contains', { not_contains: 'A', exists: true }],
    ['{neq: A, exists: true}', 'neq', 'not_in', { not_in: 'A', exists: true }],
    ['{neq: A, exists: true}', 'neq', 'eq', 'A'],
    ['{neq: A, not_contains: B, exists: true}', 'neq', 'eq', { eq: 'A', not_contains: 'B', exists: true }],
    ['{neq: B}', 'neq', 'neq', { neq: 'A' }], // its author left the guard out
  ]
  for (const [before, from, to, after] of cases) {
    const text = setColumnOperator(`where: {id.brand: ${before}}`, ['where', 'id.brand'], from, to, 'A')
    expect.soft(plain(read(text), ['where', 'id.brand']), `${before} to ${to}`).toEqual(after)
  }
})

test('the sentence reads a model back, or else shows its YAML', () => {
  expect(words('when: {model: account, id: {trait: org}, where: {plan: {neq: pro}}}')).toEqual([
    'have an account where plan is not pro',
    'identified by the trait org (only if a server set it)',
  ])
  expect(words('value: {model: shop, id: {first: s, of: Sold}, columns: [a, b], from_pages: true}')).toEqual([
    'the current a and b of each shop',
    'identified by the first s in Sold in this session (also if a browser sent it)',
  ])
  for (const unshown of ['id: {attribute: org}', 'id: org', 'id: {trait: org}, columns: [a]', 'id: {trait: o}, x: 1'])
    expect.soft(words(`when: {model: account, ${unshown}}`), unshown).toEqual(['YAML'])
  const counted = allLines(read('when: {all: [{model: a, id: {trait: a}}, {page: Home}]}')).map(({ order }) => order)
  expect(counted).toEqual([1, undefined, 2])
  for (const { name } of templates.filter((t) => t.products))
    expect.soft(words(textOf(name)), name).not.toContain('YAML')
})

test('an edit of a template also changes its fields', () => {
  const cheaper = words(setDrop(textOf('Viewed product is cheaper'), ['when', 'all', 0], 7))
  expect(cheaper.filter((line) => line.includes('at least 7% less'))).toHaveLength(2)
  const later = setWithWaits(textOf('Cart with current prices'), ['hold_for'], '3d')
  expect(later).not.toContain('within: 1d')
})

test('a template finds the stock in its usual forms', () => {
  const cases: [Property, unknown][] = [
    [column('in_stock', 'TRUE', 'FALSE'), true],
    [column('Stock', '12', '0'), { gt: 0 }],
    [column('availability', 'in stock', 'out of stock', 'preorder'), ['in stock']],
    [column('sold_out', false), false],
    [column('availability', 'green', 'red'), undefined],
  ]
  for (const [stock, want] of cases)
    expect.soft(available(productsOf(siteWith([products(stock)]), []))[stock.name], stock.name).toEqual(want)
})

test('a template says what it lacks', () => {
  const viewed = { type: 'track', name: 'Product Viewed', properties: [column('sku', 'a')] } as Named
  const cases: [site: Site, lacks: string][] = [
    [siteWith([{ ...shop, name: 'account', ids: ['account_id'] }]), 'Found no model with your products'],
    [siteWith([{ ...shop, properties: [] }]), 'has not been loaded'],
    [siteWith([shop], [viewed]), 'Found no ID of the model product in Product Viewed'],
    [siteWith([products()]), 'Found no column of the model product with prices'],
    [siteWith([products(column('price', '19,90 €'))]), '“19,90 €”, which are not numbers'],
  ]
  const use = template('Viewed product is cheaper').products!
  for (const [site, lacks] of cases) expect.soft(lackOfProducts(site, use)).toContain(lacks)
  expect(lackOfProducts(siteWith([shop]), use)).toBe('')
})

test('the templates send the right products, once', () => {
  const row = (price: unknown, in_stock = true): object => ({ name: 'N', 'Unit Price': price, in_stock, cost: 3 })
  const load = (at: string, rows: Record<string, object>): object => {
    const withIds = Object.entries(rows).map(([id, cells]) => [id, { id, ...cells }])
    return { at, rows: { product: Object.fromEntries(withIds) } }
  }
  const track = (event: string, ...ids: unknown[]): object[] =>
    ids.map((product_id) => ({ at: '1m', track: event, properties: { product_id, quantity: 2 } }))
  const listed = (id: string, price: unknown, more = {}): object => ({ id, name: 'N', 'Unit Price': price, ...more })
  const many = Array.from({ length: 100 }, (_, i) => `m${i}`)
  const cases: [name: string, timeline: object[], expected: object[]][] = [
    [
      'Back in stock',
      [
        load('0s', { 7: row(5, false), b: row(5) }),
        ...track('Product Viewed', 7, 'b', 'unknown'),
        load('1h', { 7: row(6) }),
        load('2h', { 7: row(6, false) }),
        load('3h', { 7: row(6) }),
        { at: '40d', page: 'Home' },
      ],
      [
        { at: '1h', entered: true, data: { products: [listed('7', 6)] } },
        { at: '2h', exited: true },
      ],
    ],
    [
      'Viewed product is cheaper',
      [
        load('0s', { text: row('20.00'), none: row(null), ask: row('20'), free: row(20), gone: row(20) }),
        ...track('Product Viewed', 'text', 'none', 'ask', 'free', 'gone', 'unknown'),
        load('1h', { text: row('18.01'), none: row(1), ask: row('on request'), free: row(0), gone: row(1, false) }),
        load('2h', { text: row('18.00') }),
      ],
      [{ at: '2h', entered: true, data: { products: [listed('text', '18.00', { previous_price: 20 })] } }],
    ],
    [
      'Viewed product is cheaper',
      [
        load('0s', Object.fromEntries(many.map((id) => [id, row(20)]))),
        ...track('Product Viewed', ...many),
        load('1h', Object.fromEntries(many.map((id) => [id, row(10)]))),
      ],
      [
        {
          at: '1h',
          entered: true,
          data: {
            products: many
              .slice(80)
              .reverse()
              .map((id) => listed(id, 10, { previous_price: 20 })),
          },
        },
      ],
    ],
    [
      'Cart with current prices',
      [
        load('0s', { kept: row(20), removed: row(20), gone: row(20) }),
        ...track('Product Added', 'kept', 'removed', 'gone', 'unknown'),
        ...track('Product Removed', 'removed'),
        load('1h', { kept: row(15), gone: row(20, false) }),
      ],
      [{ at: '91m', entered: true, data: { cart: [listed('kept', 15, { quantity: 2 })] } }],
    ],
    [
      'Cart with current prices',
      [load('0s', { gone: row(20, false) }), ...track('Product Added', 'gone'), { at: '3h', page: 'Home' }],
      [],
    ],
  ]
  const file = test.info().outputPath('template.yaml')
  for (const [name, timeline, expected] of cases) {
    const tests = [{ traits: { email: 'ann@example.com' }, timeline, expect: expected }]
    writeFileSync(file, `{model: product, id: product_id}\n---\n${textOf(name)}tests: ${JSON.stringify(tests)}`)
    const { status, stdout, stderr } = spawnSync(process.env.USHER!, ['test', file], { encoding: 'utf8' })
    expect.soft(status, `${name}: ${stdout}${stderr}`).toBe(0)
    const validated = spawnSync(process.env.USHER!, ['validate', file], { encoding: 'utf8' })
    expect.soft(validated.stdout + validated.stderr, name).toContain('valid, 0 warnings')
  }
})

test('the form of a model’s source keeps its key, and has no fields of a sync of users', () => {
  const sync = { sync: 's', model: 'product', key: 'Item No', columns: [{ sku: 'item_no' }, 'price'] }
  expect(keyColumn(sync)).toBe('sku')
  const written = documentOf({ ...formOf(sync), cursor: 'changed', unset: true }, true)
  expect(written).toMatchObject({ model: 'product', cursor: '', removed: '' })
  expect([0, 0.001, 0.25, 0.999, 1].map(percent)).toEqual(['0%', 'under 1%', '25%', '99%', '100%'])
})
