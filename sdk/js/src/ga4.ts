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

const number = (value: unknown) => (value == null ? undefined : Number(value))

function product({ item_id, item_name: name, item_category: category, item_brand: brand, price, quantity }: Fields) {
  return { product_id: item_id ?? name, name, category, brand, price: number(price), quantity: number(quantity) ?? 1 }
}

/** Tracks the e-commerce events that are in `window.dataLayer`, and those that are pushed later. */
export function followDataLayer({ track }: Tracker) {
  function forward(entry?: Fields) {
    // gtag() pushes its arguments, and pages with Tag Manager push an object.
    const [event, fields] = entry?.[0] === 'event' ? [entry[1], entry[2]] : [entry?.event, entry?.ecommerce]
    const name = names.get(event as string)
    if (!name || !fields) return
    const { items, currency, value, transaction_id: order_id } = fields as Fields
    const products = Array.isArray(items) ? items.filter(Boolean).map(product) : []
    const cart = { total: number(value), currency, products }
    if (name.startsWith('Product')) products.forEach((item) => track(name, { ...item, currency }))
    else if (event !== 'purchase') track(name, cart)
    else if (order_id) track(name, { ...cart, order_id }, { messageId: `purchase-${order_id}` })
    else console.warn('Usher: purchase not sent: it needs a transaction_id to count once')
  }
  const layer = ((window as { dataLayer?: Fields[] }).dataLayer ??= [])
  const push = layer.push.bind(layer)
  layer.forEach(forward)
  layer.push = (...entries) => {
    const result = push(...entries)
    entries.forEach(forward)
    return result
  }
}
