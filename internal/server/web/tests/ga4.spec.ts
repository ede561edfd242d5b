// Tests which events the GA4 adapter makes of a data layer. tracker.spec.ts follows them from a browser to a node.

import { expect, test } from '@playwright/test'
import { followDataLayer } from '../../../../sdk/js/src/ga4'
import type { Tracker } from '../../../../sdk/js/src/types'

type Tracked = [event: string, properties?: object, options?: object]

const { warn } = console
const { now } = Date
let warnings: string[]
let clock: number

test.beforeEach(() => {
  warnings = []
  clock = 0
  console.warn = (...parts) => warnings.push(parts.join(' '))
  Date.now = () => clock
})

test.afterEach(() => {
  console.warn = warn
  Date.now = now
  Reflect.deleteProperty(globalThis, 'window')
})

/** Starts the adapter on a data layer, and returns the list that receives its calls. */
function follow(dataLayer: unknown[]) {
  const tracked: Tracked[] = []
  Object.assign(globalThis, { window: { dataLayer } })
  followDataLayer({ track: (...call: Tracked) => void tracked.push(call) } as Tracker)
  return tracked
}

/** Returns what gtag() pushes. */
const gtag = (...parts: unknown[]) => ({ ...parts, length: parts.length })

const hat = { items: [{ item_id: 'hat', price: 60 }], value: 60 }
const mug = { items: [{ item_id: 'mug', price: 9 }], value: 9 }
const order = { ...hat, transaction_id: 'T1' }
const forAds = { items: [{ id: 'gla_7', name: 'Hat', price: 60, google_business_vertical: 'retail' }] }
const add = (send_to?: unknown) => gtag('event', 'add_to_cart', { ...hat, send_to })
const pushed = { event: 'add_to_cart', ecommerce: hat }

const line = (product_id: string, price: number) => ({ product_id, price, quantity: 1 })
const hatCart = { total: 60, products: [line('hat', 60)] }
const added: Tracked = ['Product Added', line('hat', 60)]
const started: Tracked = ['Checkout Started', hatCart]
const ordered: Tracked = ['Order Completed', { ...hatCart, order_id: 'T1' }, { messageId: 'purchase-T1' }]

const cases: [name: string, entries: unknown[], tracked: Tracked[], warnings?: string[]][] = [
  [
    "WooCommerce's calls for Google Ads are ignored",
    [
      gtag('config', 'AW-1', { groups: 'GLA' }),
      gtag('config', 'G-1'),
      gtag('event', 'add_to_cart', { ...forAds, send_to: 'GLA' }),
      add(),
      gtag('event', 'add_to_cart', { ...forAds, send_to: 'GLA' }),
      gtag('event', 'purchase', { ...forAds, transaction_id: '7', send_to: 'AW-1/label' }),
      gtag('event', 'purchase', order),
    ],
    [added, ordered],
    ['add_to_cart not sent: its send_to', 'purchase not sent: its send_to'],
  ],
  [
    'items for Google Ads are ignored without send_to',
    [gtag('event', 'add_to_cart', forAds), { event: 'add_to_cart', ...forAds }, pushed],
    [added],
    ['add_to_cart not sent: its items'],
  ],
  [
    'an item for both products counts',
    [gtag('event', 'add_to_cart', { items: [{ ...forAds.items[0], item_id: 'hat' }] })],
    [added],
  ],
  ['send_to names a property', [add('G-1')], [added]],
  ['send_to names a Google tag', [add('GT-1')], [added]],
  ['send_to names the default group', [add('default')], [added]],
  ['send_to lists a property', [add(['AW-1', 'G-1'])], [added]],
  ['send_to names a group with a property', [gtag('config', 'G-1', { groups: ['a', 'b'] }), add('b')], [added]],
  ['send_to lists no property', [add(['AW-1', 'DC-1', 'UA-1-1', 'unknown'])], [], ['send_to']],
  ['a call for each of two properties counts once', [add('G-1'), add('G-2')], [added]],
  ['gtag() and a push count once', [add(), pushed, { event: 'add_to_cart', ...hat }], [added]],
  ['two clicks count twice', [pushed, pushed], [added, added]],
  ['two clicks by two routes count twice', [add(), add(), pushed, pushed], [added, added]],
  [
    'another product by another route counts',
    [add(), { event: 'add_to_cart', ecommerce: mug }],
    [added, ['Product Added', line('mug', 9)]],
  ],
  ['a purchase in two pushes', [{ ecommerce: null }, { ecommerce: order }, { event: 'purchase' }], [ordered]],
  [
    'an order waits for its purchase, and is no cart',
    [
      { ecommerce: order },
      { event: 'consent' },
      gtag('event', 'page_view'),
      { event: 'add_to_cart' },
      { event: 'purchase' },
    ],
    [ordered],
    ['add_to_cart not sent: it has no items'],
  ],
  [
    "values wait through Tag Manager's events and calls for Ads",
    [
      { ecommerce: hat },
      { event: 'gtm.js' },
      gtag('event', 'page_view', { send_to: 'GLA' }),
      { event: 'begin_checkout' },
    ],
    [started],
  ],
  ['fields beside the event', [{ event: 'purchase', ...order }], [ordered]],
  ['fields beside and in ecommerce', [{ event: 'purchase', transaction_id: 'T1', ecommerce: hat }], [ordered]],
  ['a checkout without values has no cart', [gtag('event', 'begin_checkout')], [['Checkout Started']]],
  [
    'a checkout counts once',
    [{ event: 'begin_checkout', ecommerce: hat }, gtag('event', 'begin_checkout', hat), { event: 'begin_checkout' }],
    [started],
  ],
  [
    'a checkout without values does not hide its cart',
    [gtag('event', 'begin_checkout'), { event: 'begin_checkout', ecommerce: hat }],
    [['Checkout Started'], started],
  ],
  [
    'null clears the values',
    [{ ecommerce: order }, { ecommerce: null }, { event: 'purchase' }],
    [],
    ['transaction_id'],
  ],
  [
    'an order serves one purchase',
    [{ ecommerce: order }, { event: 'purchase' }, { event: 'purchase' }, { event: 'purchase', ecommerce: mug }],
    [ordered],
    ['transaction_id'],
  ],
  ['a refund is no order', [{ ecommerce: order }, { event: 'refund' }, { event: 'purchase' }], [], ['transaction_id']],
  [
    "another event's products are no cart",
    [
      { ecommerce: mug },
      { event: 'view_item_list' },
      { event: 'add_to_cart' },
      { event: 'select_item', ecommerce: mug },
      { event: 'add_to_cart' },
      { ecommerce: mug },
      gtag('event', 'view_item_list'),
      { event: 'begin_checkout' },
    ],
    [['Checkout Started']],
    ['no items'],
  ],
  ['earlier values are not merged', [{ ecommerce: { ...mug, currency: 'EUR' } }, pushed], [added]],
  [
    'other entries are skipped',
    [null, undefined, 7, 'text', () => {}, ['a.push', 1], gtag('js', new Date()), gtag('config', 'G-1', null), pushed],
    [added],
  ],
]

for (const [name, entries, tracked, warned = []] of cases) {
  test(`GA4: ${name}`, () => {
    // The adapter may start after any number of the entries.
    for (let earlier = 0; earlier <= entries.length; earlier++) {
      warnings = []
      const dataLayer = entries.slice(0, earlier)
      const got = follow(dataLayer)
      for (const entry of entries.slice(earlier)) dataLayer.push(entry)
      expect(got).toEqual(tracked)
      expect(warnings).toEqual(warned.map((text) => expect.stringContaining(text)))
      expect(dataLayer).toHaveLength(entries.length)
    }
  })
}

test('GA4: a later action by another route counts', () => {
  const dataLayer: unknown[] = [add()]
  const tracked = follow(dataLayer)
  clock += 5000
  dataLayer.push(pushed)
  expect(tracked).toEqual([added, added])
})

test('GA4: a tag that clears the values does not hide its event', () => {
  const dataLayer: unknown[] = [{ ecommerce: order }]
  dataLayer.push = (entry) => ((entry as { event?: string }).event ? dataLayer.push({ ecommerce: null }) : 0)
  const tracked = follow(dataLayer)
  dataLayer.push({ event: 'purchase' })
  expect(tracked).toEqual([ordered])
})

test('GA4: an entry that cannot be read still reaches the data layer', () => {
  const dataLayer: unknown[] = []
  follow(dataLayer)
  expect(dataLayer.push({ event: 'view_cart', ecommerce: { value: Symbol() } })).toBe(1)
  expect(warnings).toEqual([expect.stringContaining('TypeError')])
})
