// Fills a recipe with a site's own names.

import { isMapping, type Path, plain, read, set } from './text'

export interface Recipe {
  name: string
  yaml: string
  /** The declaration of the owned entity that it needs. */
  entity?: string
}

/** A name that a recipe uses as an example, with every place where it stands. */
export interface Placeholder {
  kind: 'event' | 'page' | 'trait'
  name: string
  paths: Path[]
}

const kinds: Record<string, Placeholder['kind']> = {
  event: 'event',
  of: 'event',
  since: 'event',
  absent: 'event',
  page: 'page',
  trait: 'trait',
}

/** Returns the events, pages and traits that a definition names. */
export function placeholders(yaml: string): Placeholder[] {
  const found = new Map<string, Placeholder>()
  const walk = (value: unknown, path: Path, kind?: Placeholder['kind']) => {
    if (Array.isArray(value)) {
      value.forEach((item, i) => walk(item, [...path, i], kind))
    } else if (isMapping(value)) {
      for (const key of Object.keys(value)) {
        if (!['where', 'some', 'tz'].includes(key)) walk(value[key], [...path, key], kinds[key])
      }
    } else if (kind && typeof value === 'string' && value !== '*') {
      const id = `${kind} ${value}`
      found.set(id, { kind, name: value, paths: [...(found.get(id)?.paths ?? []), path] })
    }
  }
  walk(plain(read(yaml), []), [])
  return [...found.values()]
}

/** Returns the properties and context fields that a definition reads from the events of a placeholder. */
export function fieldsOf(yaml: string, { kind, paths }: Placeholder): string[] {
  const doc = read(yaml)
  const fields = paths.flatMap((path) => {
    const at = typeof path.at(-1) === 'number' ? path.slice(0, -1) : path
    const c = plain(doc, at.slice(0, -1))
    if (kind === 'trait' || at.at(-1) === 'since' || !isMapping(c)) return []
    const filtered = isMapping(c.where) ? Object.keys(c.where).filter((key) => key !== 'cel') : []
    const values = ['sum', 'avg', 'min', 'max', 'distinct', 'first', 'last', 'per'].map((key) => c[key])
    const formulas = [...JSON.stringify([values, c.where]).matchAll(/properties\.(\w+)/g)].map((match) => match[1]!)
    return [...filtered, ...values.filter((value) => typeof value === 'string'), ...formulas]
  })
  return [...new Set(fields)]
}

/** Reports whether names can be replaced. A CEL expression that tests `event` has them inside its text. */
export const isFillable = (yaml: string): boolean => !/\bevent (==|!=|in )/.test(yaml)

/** Common other names of the recipes' events and pages. */
const synonyms: Record<string, RegExp> = {
  'Order Completed':
    /^purchased?$|(order|purchase|checkout)(complete|placed|paid)|(completed?|placed?)(order|purchase)/,
  'Checkout Started': /(begin|start|initiate)(ed|d)?checkout|checkout(start|beg)/,
  'Product Added': /add.*(cart|basket|bag)|(cart|basket).*add/,
  'Product Removed': /remove.*(cart|basket|bag)|(cart|basket).*remove|^itemremoved$/,
  'Order Fulfilled': /^(order(shipped|delivered)|(fulfilled|shipped)order)$/,
  'Order Refunded': /^refund(ed)?(order)?$/,
  'Order Cancelled': /^(ordercanceled|cancel(l?ed)?order)$/,
  'Product Reviewed': /^(review(submitted|created|written)|(submit(ted)?|write|wrote)review)$/,
  'Signed Up':
    /^((user|customer)?(signedup|signup|registered)|(account|customer)created|created?account)$|^(signup|registration)completed?$|^completed?registration$/,
  'Product Viewed': /^view(ed)?(item|product|content)$|^(item|product)view(ed)?$/,
  'Products Searched': /^(products?|site)?search(ed)?$/,
  'Article Read': /^(article|story|post)(read|view(ed)?|open(ed)?)$|^(read|view(ed)?|open(ed)?)(article|story|post)$/,
  Pricing: /^(pricing|prices|plans)$/,
}

const normalized = (name: string) => name.toLowerCase().replace(/[^\p{L}\p{N}]/gu, '')

/** Returns the site's name that most likely means the same as a placeholder, if there is one. */
export function guess({ name }: Placeholder, seen: string[]): string | undefined {
  if (seen.includes(name)) return name
  return seen.find((s) => normalized(s) === normalized(name)) ?? seen.find((s) => synonyms[name]?.test(normalized(s)))
}

/** Returns a recipe as a new audience: hidden from browsers, and with the names that `choose` gives. */
export function fill(yaml: string, choose: (placeholder: Placeholder) => string | undefined): string {
  let text = yaml
  for (const placeholder of isFillable(yaml) ? placeholders(yaml) : []) {
    const name = choose(placeholder)
    if (name && name !== placeholder.name) for (const path of placeholder.paths) text = set(text, path, name)
  }
  return set(text, ['public'], false)
}
