// The campaigns that the launch page offers, fitted to a site's events.

import { stringify } from 'yaml'
import { type Named, setsTraits } from '../catalog'
import { type Cart, cartContents, notInVisit, productsLeft } from '../rule/cart'
import { copies } from '../rule/copies'
import type { Entity } from '../rule/entities'
import { cheaperProducts, hasInCart, type Listed, productsInCart } from '../rule/prices'
import { guess } from '../rule/recipes'
import type { Mapping } from '../rule/text'
import {
  available,
  lackOfProducts,
  lackOfStock,
  type Products,
  productsOf,
  type ProductUse,
  type Tables,
} from './products'

/** What an event means to the templates: Segment's name for it, and a label. */
export const roles = {
  viewed: ['Product Viewed', 'Viewing a product'],
  added: ['Product Added', 'Adding to the cart'],
  removed: ['Product Removed', 'Removing from the cart'],
  checkout: ['Checkout Started', 'Starting the checkout'],
  ordered: ['Order Completed', 'Ordering'],
  shipped: ['Order Fulfilled', 'Shipping an order'],
  refunded: ['Order Refunded', 'Refunding an order'],
  cancelled: ['Order Cancelled', 'Cancelling an order'],
  reviewed: ['Product Reviewed', 'Writing a review'],
  signedUp: ['Signed Up', 'Signing up'],
  read: ['Article Read', 'Reading an article'],
} as const

export type Role = keyof typeof roles

/** What a site has sent lately, and which of its events has each role. */
export class Site {
  readonly events: Record<Role, string>

  constructor(
    readonly seen: Named[],
    /** The traits of some stored users. */
    readonly storedTraits: string[],
    /** The declared entity `order`, if there is one. */
    readonly orders?: Entity,
    readonly chosen: Partial<Record<Role, string>> = {},
    /** The property that the user chose as the ID of an order. */
    readonly chosenOrderId?: string,
    readonly tables: Tables = { models: [] },
  ) {
    const guessed = Object.entries(roles).map(([role, [name]]) => [
      role,
      guess({ kind: 'event', name, paths: [] }, this.names) ?? name,
    ])
    this.events = { ...Object.fromEntries(guessed), ...chosen }
  }

  get names(): string[] {
    return this.seen.flatMap((n) => (n.type === 'track' && n.name ? n.name : []))
  }

  sends(role: Role): boolean {
    return this.names.includes(this.events[role])
  }

  /** Reports whether page views stand in for a role's event. Many publishers send nothing else. */
  usesPagesFor(role: Role): boolean {
    return role === 'read' && !this.sends(role) && this.seen.some((n) => n.type === 'page')
  }

  with(role: Role, name: string): Site {
    const chosen = { ...this.chosen, [role]: name }
    return new Site(this.seen, this.storedTraits, this.orders, chosen, this.chosenOrderId, this.tables)
  }

  withOrderId(property: string): Site {
    return new Site(this.seen, this.storedTraits, this.orders, this.chosen, property, this.tables)
  }

  withTables(tables: Tables): Site {
    return new Site(this.seen, this.storedTraits, this.orders, this.chosen, this.chosenOrderId, tables)
  }

  /** Returns the properties of a role's event. */
  propertiesOf(role: Role): string[] {
    const event = this.seen.find((n) => n.type === 'track' && n.name === this.events[role])
    return event?.properties.map((p) => p.name) ?? []
  }

  /** Returns the first of some properties that the events of all roles have. An event that was not seen has any. */
  property(candidates: string[], ...of: Role[]): string | undefined {
    const events = this.seen.filter((n) => n.type === 'track' && of.some((role) => this.events[role] === n.name))
    return candidates.find((name) => events.every((n) => n.properties.some((p) => p.name === name)))
  }

  /** Returns the first of some traits that has arrived lately, or else that stored users have. */
  trait(candidates: string[]): string | undefined {
    const updates = this.seen.filter((n) => setsTraits(n))
    const recent = candidates.find((name) => updates.some((n) => n.properties.some((p) => p.name === name)))
    return recent ?? candidates.find((name) => this.storedTraits.includes(name))
  }
}

export interface Template {
  name: string
  description: string
  /** Whom the launch leaves out, if that may surprise. */
  note?: string
  /** It is an announcement, which also reaches those who match already. */
  announces?: boolean
  /** An order cancels its message. */
  endsWithOrder?: boolean
  /** The events without which it is wrong or sends nothing. */
  needs: Role[]
  /** Its other events, each with the consequence if the site does not send it. */
  uses: Partial<Record<Role, string>>
  /** It reads products from a model. */
  products?: ProductUse
  /** Says which of the site's events it cannot use, and what follows. */
  unusable?: (site: Site) => string[]
  /** `address` is the channel's trait. */
  definition: (site: Site, address: string) => Mapping
}

const productIds = ['product_id', 'productId', 'item_id', 'sku', 'id', 'name']
const productNames = ['name', 'product_name', 'item_name', 'title']
const prices = ['price', 'unit_price']
const totals = ['total', 'revenue', 'value', 'amount']
export const firstNames = ['first_name', 'firstName', 'firstname', 'given_name', 'givenName']
const orderIds = ['order_id', 'orderId', 'transaction_id', 'order_number', 'orderNumber']

export const orderId = (site: Site): string | undefined =>
  site.orders?.id ?? site.chosenOrderId ?? site.property(orderIds, 'ordered')

/** Without this condition, a guest's entry would send nothing and use up the cap that they have after signing in. */
export const hasAddress = (trait: string): Mapping => ({ trait, blank: false })

/** Its window is that of the rule's own event. A longer one would only keep visitors from expiring. */
const last = (property: string | undefined, of: string, where?: Mapping) =>
  property && { last: property, of, ...(where && { where }), within: '1d' }

/** Returns a campaign whose goal is an order. */
function forOrders(site: Site, address: string, conditions: Mapping[], settings: Mapping, fields: Mapping): Mapping {
  const firstName = site.trait(firstNames)
  const carried = Object.entries({ first_name: firstName && { trait: firstName }, ...fields }).filter(([, v]) => v)
  return {
    when: { all: [...conditions, hasAddress(address)] },
    ...settings,
    goal: { event: site.events.ordered, within: '7d', sum: site.property(totals, 'ordered') },
    carry: carried.length ? Object.fromEntries(carried) : undefined,
  }
}

/** Returns such a campaign that waits until a person has left the site. */
const afterVisit = (site: Site, address: string, conditions: Mapping[], settings: Mapping, fields: Mapping): Mapping =>
  forOrders(site, address, [...conditions, notInVisit], settings, fields)

export const onceIn = (within: string): Mapping => ({ count: 1, within, new_entries_only: true })
export const onlyOnce: Mapping = { count: 1, per: 'lifetime', new_entries_only: true }

function cartOf(site: Site, id: string | undefined): Cart {
  const { added, removed, ordered } = site.events
  return { added, removed, ordered, id, quantity: site.property(['quantity', 'qty'], 'added', 'removed') }
}

/** Returns a reminder of a cart, with further conditions and the value of its contents. */
function cartReminder(site: Site, address: string, cart: Cart, conditions: Mapping[], contents: unknown): Mapping {
  const { removed, checkout, ordered } = site.events
  const noCheckout = { event: checkout, count: 0, since: [ordered, removed], within: '2d' }
  const settings = { hold_for: '1h', max_entries: onceIn('7d') }
  return afterVisit(site, address, [productsLeft(cart, '1d'), ...conditions, noCheckout], settings, { cart: contents })
}

function abandonedCart(site: Site, address: string): Mapping {
  const id = site.property(productIds, 'added', 'removed')
  const cart = cartOf(site, id)
  const details = { name: site.property(productNames, 'added'), price: site.property(prices, 'added') }
  return cartReminder(site, address, cart, [], id && cartContents({ ...cart, id }, details))
}

function abandonedCheckout(site: Site, address: string): Mapping {
  const { removed, checkout, ordered } = site.events
  return afterVisit(
    site,
    address,
    [{ event: checkout, since: [ordered, removed], within: '1d' }],
    { hold_for: '30m', max_entries: onceIn('7d') },
    {
      total: last(site.property(totals, 'checkout'), checkout),
      currency: last(site.property(['currency'], 'checkout'), checkout),
    },
  )
}

function abandonedBrowsing(site: Site, address: string): Mapping {
  const { viewed, added, checkout, ordered } = site.events
  const name = site.property(productNames, 'viewed')
  const named = name ? { [name]: { blank: false } } : undefined // or the name and the ID could be of different products
  return afterVisit(
    site,
    address,
    [
      { event: viewed, count: 2, within: '1d' },
      { event: [added, checkout, ordered], count: 0, within: '7d' },
    ],
    { hold_for: '2h', max_entries: onceIn('14d') },
    {
      product: last(name, viewed, named),
      product_id: last(site.property(productIds.slice(0, -1), 'viewed'), viewed, named),
    },
  )
}

const greeting = (site: Site) => ({ first_name: { trait: site.trait(firstNames) ?? firstNames[0] } })

function welcome(site: Site, address: string): Mapping {
  const settings = { hold_for: '5m', max_entries: onlyOnce }
  return afterVisit(site, address, [{ event: site.events.signedUp, within: '1d' }], settings, greeting(site))
}

/** Returns why the events of a role do not reach their order, if they do not. */
function missesOrder(site: Site, role: Role): string | undefined {
  const name = site.events[role]
  if (site.orders && !copies(site.orders, name)) return `The entity order does not list ${name} among its events`
  const id = orderId(site) ?? 'order_id'
  const known = id.includes('.') || site.property([id], role) // the catalog has only top-level properties
  return known ? undefined : `${name} lacks the property ${id}`
}

const withoutOrder: [Role, string][] = [
  ['shipped', 'it cannot start the wait'],
  ['refunded', 'refunded orders get the message too'],
  ['cancelled', 'cancelled orders get the message too'],
  ['reviewed', 'reviewed orders get the message too, and there is no goal'],
]

const unusableForOrders = (site: Site): string[] =>
  withoutOrder.flatMap(([role, result]) => {
    const reason = site.sends(role) && missesOrder(site, role)
    return reason ? `${reason}, so ${result}.` : []
  })

function reviewRequest(site: Site): Mapping {
  const { ordered, shipped, refunded, cancelled, reviewed } = site.events
  const usable = (role: Role) => !missesOrder(site, role)
  const id = orderId(site) ?? 'order_id'
  const ships = site.chosen.shipped ?? (site.sends('shipped') && usable('shipped'))
  const start = ships ? shipped : ordered
  const stops = usable('cancelled') ? [refunded, cancelled] : [refunded]
  const sequence = [{ event: start }, { absent: stops, for: '14d' }]
  return {
    scope: 'order',
    when: {
      all: [
        { sequence, within: 'lifetime', lasts: '1d' },
        { event: usable('reviewed') ? [...stops, reviewed] : stops, count: 0, within: '90d' },
      ],
    },
    max_entries: onlyOnce,
    goal: usable('reviewed') ? { event: reviewed, within: '14d' } : undefined,
    carry: { order: { last: id, of: ships ? [ordered, start] : ordered, within: 'lifetime' } },
  }
}

function winBack(site: Site, address: string): Mapping {
  const { ordered } = site.events
  const lapsed = { sequence: [{ event: ordered }, { absent: ordered, for: '60d' }], within: 'lifetime', lasts: '7d' }
  return afterVisit(site, address, [lapsed], { max_entries: onceIn('180d') }, greeting(site))
}

function lapsedReader(site: Site, address: string): Mapping {
  const byPages = site.usesPagesFor('read')
  const reading = byPages ? { page: '*' } : { event: site.events.read }
  const lapsed = [
    { ...reading, count: 3, within: '21d' },
    { ...reading, count: 0, within: '7d' },
  ]
  return {
    ...afterVisit(site, address, lapsed, { max_entries: onceIn('60d') }, {}),
    goal: byPages ? undefined : { ...reading, within: '7d' }, // the form's goal is an event
  }
}

const unusableForReaders = (site: Site): string[] =>
  site.usesPagesFor('read')
    ? ['No event for reading an article was found, so every page view counts, and there is no goal.']
    : []

/** The user fills in the product and its new price. */
function priceDrop(site: Site, address: string): Mapping {
  const { viewed, ordered } = site.events
  const price = site.property(prices, 'viewed')
  const where = {
    [site.property(productIds, 'viewed') ?? 'product_id']: { eq: null },
    ...(price && { [price]: { gt: null } }),
  }
  return {
    ...afterVisit(site, address, [], { max_entries: onlyOnce }, {}),
    when: { all: [{ event: viewed, where, since: ordered, within: '30d' }, hasAddress(address)] },
  }
}

const unusableForPrices = (site: Site): string[] =>
  site.property(prices, 'viewed')
    ? []
    : [`${site.events.viewed} has no property price, so people who saw only the new price get the message too.`]

/** Returns the current rows of the products that some events name, if they pass a filter. */
function listed({ model, id, key, columns }: Products, events: Mapping, where: Mapping): Listed {
  const filter = Object.keys(where).length ? { where } : {}
  return { rows: { model: model.name, id: { last: id, ...events }, ...filter }, key, columns }
}

const inCart: ProductUse = { roles: ['added', 'removed'] }

function currentCart(site: Site, address: string): Mapping {
  const products = productsOf(site, inCart.roles)
  const cart = cartOf(site, products.id)
  const added = (within: string): Listed =>
    listed(products, { of: cart.added, since: cart.ordered, keep: 50, within }, available(products))
  const buyable = hasInCart(added('1d'), productsLeft(cart, '1d'))
  return cartReminder(site, address, cart, [buyable], productsInCart(added('14d'), productsLeft(cart, '14d')))
}

/**
 * How long a view counts, and also the period of the cap. A cap only postpones an entry, so with a shorter period, the
 * same view would cause another message.
 */
const viewWindow = '30d'

const viewsOf = (site: Site): Mapping => ({ of: site.events.viewed, since: site.events.ordered, within: viewWindow })

function backInStock(site: Site, address: string): Mapping {
  const products = productsOf(site, ['viewed'])
  const { column, soldOut } = products.stock ?? { column: 'in_stock', soldOut: false }
  const views = { ...viewsOf(site), where: { [`${products.id}.${column}`]: soldOut }, keep: 20 }
  const { rows, columns } = listed(products, views, available(products))
  return forOrders(site, address, [rows], { max_entries: onceIn(viewWindow) }, { products: { ...rows, columns } })
}

function anyPriceDrop(site: Site, address: string): Mapping {
  const products = productsOf(site, ['viewed'])
  const price = products.price?.name ?? 'price'
  // Text such as "on request" is no price, and neither is 0.
  const isPrice = { gt: 0 }
  const seenPrice = `${products.id}.${price}`
  const current = listed(products, { ...viewsOf(site), keep: 20 }, { [price]: isPrice, ...available(products) })
  const viewed = {
    min: seenPrice,
    of: site.events.viewed,
    where: { [seenPrice]: isPrice },
    per: products.id,
    within: viewWindow,
  }
  const { condition, value } = cheaperProducts(current, price, viewed, 10)
  return forOrders(site, address, [condition], { max_entries: onceIn(viewWindow) }, { products: value })
}

function unusableStock(site: Site): string[] {
  const reason = lackOfStock(productsOf(site, []))
  return reason ? [`${reason} So the message can include products that are sold out.`] : []
}

const emptied = 'people who empty their cart get the message too'

export const templates: Template[] = [
  {
    name: 'Abandoned cart',
    description: 'Reminds people of the products that they left in their cart.',
    note: 'People who reached the checkout do not get this message. To remind them, also launch Abandoned checkout.',
    needs: ['added', 'ordered'],
    uses: { removed: emptied, checkout: 'people who reach the checkout get this message too' },
    endsWithOrder: true,
    definition: abandonedCart,
  },
  {
    name: 'Abandoned checkout',
    description: 'Reminds people who started the checkout and left without ordering.',
    note: 'People who then remove a product do not get this message. To remind them, also launch Abandoned cart.',
    needs: ['checkout', 'ordered'],
    uses: { removed: emptied },
    endsWithOrder: true,
    definition: abandonedCheckout,
  },
  {
    name: 'Abandoned browsing',
    description: 'Follows up with people who looked at products, but put none in their cart.',
    note: 'In its first days, it may reach people whose cart or order is older than the stored events.',
    needs: ['viewed', 'ordered'],
    uses: { added: 'people with a cart get the message too', checkout: '' },
    endsWithOrder: true,
    definition: abandonedBrowsing,
  },
  {
    name: 'Price drop',
    description: 'Tells the people who viewed one product, and have not ordered since, that it costs less now.',
    note: 'In the rule, choose the product, and enter its new price after “is greater than”.',
    announces: true,
    needs: ['viewed', 'ordered'],
    uses: {},
    unusable: unusableForPrices,
    endsWithOrder: true,
    definition: priceDrop,
  },
  {
    name: 'Cart with current prices',
    description: 'Reminds people of their cart, with today’s names and prices, and without what is sold out.',
    note: 'Launch it in place of Abandoned cart, or people get both. Those who reached the checkout get nothing.',
    needs: ['added', 'ordered'],
    uses: { removed: emptied, checkout: 'people who reach the checkout get this message too' },
    products: inCart,
    unusable: unusableStock,
    endsWithOrder: true,
    definition: currentCart,
  },
  {
    name: 'Back in stock',
    description: 'Tells people who viewed a sold-out product that it is available again.',
    note: 'A person gets one message in 30 days, even if further products come back.',
    needs: ['viewed', 'ordered'],
    uses: {},
    products: { roles: ['viewed'], needs: 'stock' },
    endsWithOrder: true,
    definition: backInStock,
  },
  {
    name: 'Viewed product is cheaper',
    description: 'Tells people whenever any product that they viewed costs less than they saw.',
    note: 'It knows the prices that people saw from the launch on. For earlier views, it takes today’s price.',
    needs: ['viewed', 'ordered'],
    uses: {},
    products: { roles: ['viewed'], needs: 'price' },
    unusable: unusableStock,
    endsWithOrder: true,
    definition: anyPriceDrop,
  },
  {
    name: 'Welcome',
    description: 'Greets people once, after the visit in which they sign up.',
    note: 'Existing customers get nothing.',
    needs: ['signedUp'],
    uses: { ordered: 'the goal counts nothing' },
    definition: welcome,
  },
  {
    name: 'Review request',
    description: 'Asks for a review of each order, unless it is refunded or cancelled.',
    needs: ['ordered'],
    uses: {
      shipped: 'the wait starts with the order',
      refunded: 'refunded orders get the message too',
      cancelled: '',
      reviewed: 'the goal counts nothing',
    },
    unusable: unusableForOrders,
    definition: reviewRequest,
  },
  {
    name: 'Win-back',
    description: 'Invites customers back when they have not ordered for a long time.',
    note: 'Customers who have already lapsed get nothing. A new campaign knows only the orders of the last few days, so with a wait of 60 days, the first messages go out in about two months.',
    needs: ['ordered'],
    uses: {},
    endsWithOrder: true,
    definition: winBack,
  },
  {
    name: 'Lapsed reader',
    description: 'Invites regular readers back when they have read nothing for a week.',
    note: 'Readers who have already lapsed get nothing.',
    needs: ['read'],
    uses: {},
    unusable: unusableForReaders,
    definition: lapsedReader,
  },
]

export const ownRule: Template = {
  name: 'Your own rule',
  description: 'Starts empty. You choose the conditions.',
  needs: [],
  uses: {},
  definition: () => ({ when: null, max_entries: onceIn('1d') }),
}

/** Returns the events that a template needs and the site does not send. */
export const missing = (template: Template, site: Site): Role[] =>
  template.needs.filter((role) => !site.sends(role) && !site.usesPagesFor(role))

const lacksProducts = ({ products }: Template, site: Site): boolean =>
  !!products && lackOfProducts(site, products) !== ''

/** Returns the templates that fit a site, then the empty rule, then the others. */
export function offered(site: Site): Template[] {
  const fitting = templates.filter((template) => !missing(template, site).length && !lacksProducts(template, site))
  return [...fitting, ownRule, ...templates.filter((template) => !fitting.includes(template))]
}

/** Returns a new audience. The launch gives it its key and name. */
export const audienceText = (definition: Mapping): string =>
  stringify(
    { audience: 'campaign', public: false, ...definition },
    { lineWidth: 0, aliasDuplicateObjects: false, nullStr: '', compat: 'yaml-1.1' },
  )
