import type { Tracker } from './types.js'

type Fields = Record<string, unknown>

/** Segment's names, which the recipes use, for GA4's events. Those of products are sent once per item. */
const names = new Map([
  ['view_item', 'Product Viewed'],
  ['add_to_cart', 'Product Added'],
  ['remove_from_cart', 'Product Removed'],
  ['view_cart', 'Cart Viewed'],
  ['begin_checkout', 'Checkout Started'],
  ['purchase', 'Order Completed'],
])

/** How long after an action another route may report it too, in milliseconds. */
const copyWait = 5000

const number = (value: unknown) => (value == null ? undefined : Number(value))

/** Returns the names in a string or a list, as `send_to` and `groups` have them. */
const list = (value: unknown) => String(value).split(/[\s,]+/)

const isProperty = (target: unknown) => /^GT?-/.test(target as string)

const isForAds = (item: Fields) => item.google_business_vertical && !item.item_id && !item.item_name

function product({ item_id, item_name: name, item_category: category, item_brand: brand, price, quantity }: Fields) {
  return { product_id: item_id ?? name, name, category, brand, price: number(price), quantity: number(quantity) ?? 1 }
}

/**
 * Returns a function that reports whether a call is a new action. A page may report one action by several routes: a
 * push, and gtag() for each property. One route reports it once, so the count is that of the route with most calls.
 */
function createCounter() {
  const actions = new Map<string, { at: number; routes: Map<string, number> }>()
  return (action: string, route: string) => {
    const at = Date.now()
    const last = actions.get(action)
    const routes = last && at - last.at < copyWait ? last.routes : new Map<string, number>()
    const calls = (routes.get(route) ?? 0) + 1
    const isNew = calls > Math.max(...routes.values())
    routes.set(route, calls)
    actions.set(action, { at, routes })
    return isNew
  }
}

/** Returns a function that tracks a GA4 event, or returns why it cannot. */
function createSender(track: Tracker['track']) {
  const isNew = createCounter()
  return (name: string, { items, currency, value, transaction_id: order_id }: Fields, route: string) => {
    const given: Fields[] = Array.isArray(items) ? items.filter(Boolean) : []
    if (given.length && given.every(isForAds)) return 'its items are for Google Ads'
    const products = given.map(product)
    const cart = { total: number(value), currency, products }
    if (name === 'Order Completed') {
      if (!order_id) return 'it needs a transaction_id to count once'
      track(name, { ...cart, order_id }, { messageId: `purchase-${order_id}` })
    } else if (name.startsWith('Product')) {
      if (!products.length) return 'it has no items'
      for (const item of products) {
        if (isNew(`${name} ${item.product_id} ${item.quantity}`, route)) track(name, { ...item, currency })
      }
    } else {
      const isFirst = isNew(name, route)
      // A call without values does not say that the cart is empty, and must not hide a later call that has them.
      if (items || value != null) {
        if (isNew(`${name} with values`, route)) track(name, cart)
      } else if (isFirst) track(name)
    }
  }
}

/** Tracks the e-commerce events that are in `window.dataLayer`, and those that are pushed later. */
export function followDataLayer({ track }: Tracker) {
  const send = createSender(track)
  const groups = new Set(['default']) // those with a GA4 property
  const warned = new Set<string>()
  let pending: Fields = {} // values that were pushed without an event

  function forward(event: unknown, fields: Fields, route: string, refusal?: string) {
    const name = names.get(event as string)
    const reason = name && (refusal ?? send(name, fields, route))
    const warning = `Usher: ${event} not sent: ${reason}`
    if (reason && !warned.has(warning)) console.warn(warning)
    if (reason) warned.add(warning)
  }

  function readCommand(command: unknown, subject: unknown, fields: Fields) {
    if (command === 'config' && isProperty(subject)) list(fields.groups).forEach((group) => groups.add(group))
    if (command !== 'event') return
    const targets = list(fields.send_to || 'default')
    const isForGa4 = targets.some((target) => isProperty(target) || groups.has(target))
    if (isForGa4 && !pending.transaction_id) pending = {}
    forward(subject, fields, targets.join(), isForGa4 ? undefined : 'its send_to has no GA4 property')
  }

  // Google's data layer keeps values until they are overwritten, which would put an earlier list of products in a
  // later cart. Here they serve only the next event, apart from Tag Manager's own. An order waits for its purchase.
  function readPush({ event, ...beside }: Fields) {
    const hasValues = 'ecommerce' in beside || beside.items || beside.transaction_id
    const own = { ...beside, ...(beside.ecommerce as Fields) }
    if (hasValues) pending = event ? {} : own
    if (!event || /^gtm\./.test(event as string)) return
    const isForOther = pending.transaction_id && event !== 'purchase' && event !== 'refund'
    const fields = isForOther ? own : { ...pending, ...own }
    if (!isForOther) pending = {}
    forward(event, fields, beside.ecommerce ? 'ecommerce' : 'push')
  }

  // gtag() pushes its arguments, and pages with Tag Manager push an object.
  function read(entry?: Fields) {
    try {
      if (entry?.[0]) readCommand(entry[0], entry[1], (entry[2] ?? {}) as Fields)
      else readPush({ ...entry })
    } catch (error) {
      console.warn('Usher:', error) // Google's tags must still get the entry
    }
  }

  const layer = ((window as { dataLayer?: Fields[] }).dataLayer ??= [])
  const push = layer.push.bind(layer)
  layer.forEach(read)
  layer.push = (...entries) => {
    entries.forEach(read) // first, because a tag that the push fires may push more
    return push(...entries)
  }
}
