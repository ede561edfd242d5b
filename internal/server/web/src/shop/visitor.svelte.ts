import { AnalyticsBrowser } from '@segment/analytics-next'
import type { Transition as Change } from '../../../../../sdk/js/src/types'
import { type Product, products } from './goods'

/** What one line of "As it happened" says, newest first. */
export interface Happening {
  id: string // messageId, or the audience and instant where time did it
  at: number // Unix milliseconds
  clicked?: number // performance.now() of the click
  verb: string
  what: string
  byTime: boolean
  changes: Told[]
}

/** A change as the page learnt of it. */
export interface Told extends Change {
  usherMs: number // from the event's arrival in the log until the change was stored, at most
  pageMs?: number // from the click until the page knew
}

export type Page = 'home' | 'product' | 'pricing' | 'checkout' | 'thanks'

const happeningsMax = 40

/**
 * Visitor is you: what you did, sent by an ordinary event SDK, and what Usher
 * says of you. The page changes by `members` and by public attributes.
 */
export class Visitor {
  page = $state<Page>('home')
  category = $state<Product['category']>('laptops')
  product = $state<Product>()
  cart = $state<Product[]>([]) // the attribute cart, and clicks that it does not show yet
  stored = $state(0) // the items of the attribute alone
  looked = $state<Product[]>([]) // the attribute recent_products
  recommended = $state<Product[]>([]) // the attribute recommended
  members = $state<Record<string, Told>>({})
  happened = $state<Happening[]>([])
  now = $state(Date.now())
  connected = $state(false)
  id = $state('') // by which Usher knows you
  pricing = $state<number>() // the attribute pricing_views, once a node has sent it
  done = $state({ pricing: false, checkout: false, reminder: false, paid: false, failover: false })
  #paid = false

  #sdk = AnalyticsBrowser.load({ writeKey: 'demo', cdnURL: location.origin })
  #waiting = new Map<string, Told[]>() // changes that came before their event was noted

  constructor() {
    setInterval(() => (this.now = Date.now()), 250)
    window.usher.on('entered', '*', (c) => this.#change(c)).on('exited', '*', (c) => this.#change(c))
    window.usher.on<string[]>('changed', 'recent_products', (ids = []) => {
      this.looked = ids.flatMap((id) => products.filter((p) => p.id === id))
    })
    window.usher.on<Pick<Product, 'id' | 'name' | 'price'>[]>('changed', 'recommended', (rows = []) => {
      this.recommended = rows.flatMap((row) => products.filter((p) => p.id === row.id).map((p) => ({ ...p, ...row })))
    })
    window.usher.on<{ id: string }[]>('changed', 'cart', (added = []) => {
      this.cart = added.flatMap(({ id }) => products.filter((p) => p.id === id)).reverse()
      this.stored = added.length
    })
    window.usher.on<number>('changed', 'pricing_views', (views = 0) => (this.pricing = views))
    void this.#begin()
  }

  async #begin() {
    const [analytics] = await this.#sdk
    // A shop knows the plan of who visits it; here everybody has the free one.
    await analytics.identify(undefined, { plan: 'free' })
    this.id = analytics.user().anonymousId()!
    void fetch(`inbox/${encodeURIComponent(this.id)}/subscribe`, { method: 'POST' })
    window.usher.connect({ anonymousId: this.id })
    this.connected = true
  }

  go(page: Page, name: string) {
    this.page = page
    scrollTo(0, 0)
    this.#did(page === 'home' ? 'You opened' : 'You viewed', name, () => this.#sdk.page(undefined, name))
  }

  look(product: Product) {
    this.product = product
    this.page = 'product'
    scrollTo(0, 0)
    this.#did('You viewed', product.name, () => this.#sdk.track('Product Viewed', about(product)))
  }

  put(product: Product) {
    this.cart.push(product)
    this.#did('You added', product.name, () => this.#sdk.track('Product Added', about(product)))
  }

  checkout() {
    this.page = 'checkout'
    scrollTo(0, 0)
    const products = this.cart.map(({ name, price }) => ({ name, price }))
    this.#did('You started', 'checkout', () => this.#sdk.track('Checkout Started', { currency: 'EUR', value: this.total, products }))
  }

  pay() {
    const value = this.total
    this.cart = []
    this.#paid = true
    this.page = 'thanks'
    scrollTo(0, 0)
    this.#did('You', 'paid', () => this.#sdk.track('Order Completed', { currency: 'EUR', total: value }))
  }

  get total(): number {
    return this.cart.reduce((sum, p) => sum + p.price, 0)
  }

  async #did(verb: string, what: string, send: () => Promise<{ event: { messageId?: string } }>) {
    const clicked = performance.now()
    const at = Date.now()
    const { event } = await send()
    const id = event.messageId ?? String(clicked)
    const changes = (this.#waiting.get(id) ?? []).map((c) => ({ ...c, pageMs: c.pageMs! - clicked }))
    this.#waiting.delete(id)
    this.#note({ id, at, clicked, verb, what, byTime: false, changes })
    for (const c of changes) if (this.members[c.audience]) this.members[c.audience] = c
  }

  #note(h: Happening) {
    const after = this.happened.findIndex((other) => other.at <= h.at)
    this.happened.splice(after < 0 ? this.happened.length : after, 0, h)
    if (this.happened.length > happeningsMax) this.happened.pop()
  }

  #change(change: Change) {
    const told: Told = { ...change, usherMs: Math.max(0, instant(change.stored ?? change.at) - instant(change.at)) }
    const cause = this.happened.find((h) => h.id === change.messageId)
    if (cause) {
      told.pageMs = performance.now() - cause.clicked!
      cause.changes.push(told)
    } else if (change.messageId) {
      this.#waiting.set(change.messageId, [...(this.#waiting.get(change.messageId) ?? []), { ...told, pageMs: performance.now() }])
    } else {
      this.#note({ id: change.audience + change.at, at: instant(change.at), verb: '', what: '', byTime: true, changes: [told] })
    }
    if (change.type === 'entered') this.members[change.audience] = told
    else delete this.members[change.audience]
    this.#tick(change)
  }

  /** Ticks off what was to be tried, by what Usher says. */
  #tick(change: Change) {
    if (change.type === 'entered' && change.audience === 'high-intent-free-plan') this.done.pricing = true
    if (change.type === 'entered' && change.audience === 'hesitating-at-checkout') this.done.checkout = true
    if (change.type === 'exited' && this.#paid && Object.keys(this.members).length === 0) this.done.paid = true
  }
}

function about(p: Product) {
  return { product_id: p.id, name: p.name, category: p.category, price: p.price, currency: 'EUR' }
}

/** instant reads RFC 3339 to the part of a millisecond, which Date does not keep. */
export function instant(text: string): number {
  const fraction = /\.(\d+)/.exec(text)?.[1] ?? ''
  return Math.floor(Date.parse(text) / 1000) * 1000 + Number('0.' + (fraction || '0')) * 1000
}
