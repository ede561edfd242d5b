// The conditions and values of the campaign templates that the sentence describes by their purpose.
// describe_campaign.go in the node recognizes the same conditions.

import { modernized, quantityOf } from './product'
import { isMapping, type Mapping, same } from './text'

/** A site's events that change a cart, and their properties. */
export interface Cart {
  added: string
  removed: string
  ordered: string
  id?: string
  quantity?: string
}

export const notInVisit = { not: { session: 'events', gte: 1 } }

export const isNotInVisit = (c: unknown): boolean => same(c, notInVisit)

function change(removed: string, quantity?: string): string {
  const sign = `(event == ${JSON.stringify(removed)} ? -1.0 : 1.0)`
  return quantity ? `${sign} * ${quantityOf(quantity)}` : sign
}

/**
 * Returns the condition that a product is left in the cart. An addition leaves the window before its removal does,
 * so the window can miss a product, but never finds one that was removed.
 */
export const productsLeft = ({ added, removed, ordered, id, quantity }: Cart, within: string): Mapping => ({
  sum: { formula: change(removed, quantity) },
  of: [added, removed],
  ...(id && { per: id }),
  since: ordered,
  within,
  gt: 0,
})

/** Returns the adding and the removing event of a condition that `productsLeft` returned. */
export function cartEventsOf(c: Mapping): [string, string] | undefined {
  if (!isMapping(c.sum) || !Array.isArray(c.of) || c.of.length !== 2 || c.gt !== 0) return undefined
  if (Object.keys(c).some((key) => !['sum', 'of', 'per', 'since', 'within', 'gt'].includes(key))) return undefined
  const [added, removed] = c.of.map(String) as [string, string]
  const quantity = /double\(properties\.(\w+)\)/.exec(String(c.sum.formula))?.[1]
  return modernized(c.sum.formula) === change(removed, quantity) ? [added, removed] : undefined
}

/** Returns the value that lists the products left. `details` maps further fields to properties of the latest addition. */
export function cartContents(cart: Cart & { id: string }, details: Record<string, string | undefined>): Mapping {
  const within = '14d'
  const optional = Object.entries(details).flatMap(([field, name]) => (name ? `?'${field}': p[1].?${name}` : []))
  const latest = `cart_additions.filter(a, [a.${cart.id}].join('') == q.key)[?0].orValue(q)`
  const row = `{${["'id': p[0].key", "'quantity': p[0].value", ...optional].join(', ')}}`
  return {
    formula: `cart_quantities.map(q, [q, ${latest}]).map(p, ${row})`,
    with: {
      cart_quantities: { ...productsLeft(cart, within), keep: 20 },
      cart_additions: {
        last: { formula: 'properties' },
        of: cart.added,
        where: { [cart.id]: { exists: true } },
        since: cart.ordered,
        within,
        keep: 50,
      },
    },
  }
}

export const isCartContents = (value: Mapping): boolean => String(value.formula).startsWith('cart_quantities.map(q, ')
