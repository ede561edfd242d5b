// The formulas of the templates that read products from a model, and how the sentence recognizes them.
// describe_models.go in the node recognizes the same conditions.

import { isMapping, type Mapping, type Path, plain, read, set } from './text'

/** A model's products that some events name. */
export interface Listed {
  /** The value `model` that lists them, without its columns. */
  rows: Mapping
  /** The column with their ids. */
  key: string
  /** The columns that a message gets. They include the key. */
  columns: string[]
}

const isIdentifier = (name: string): boolean => /^[A-Za-z_]\w*$/.test(name) && !/^(in|true|false|null)$/.test(name)

const cell = (column: string): string => (isIdentifier(column) ? `p.${column}` : `p[${JSON.stringify(column)}]`)

const optionalCell = (column: string): string =>
  isIdentifier(column) ? `p.?${column}` : `p[?${JSON.stringify(column)}]`

/** A group's key is text, and so is the cell of a row's key. */
const sameProduct = (group: string, key: string): string => `${group}.key == ${cell(key)}`

/** Returns the product `p` as an object with its columns, and one further member. */
function withMember(columns: string[], name: string, value: string): string {
  const cells = columns.filter((c) => c !== name).map((c) => `?${JSON.stringify(c)}: ${optionalCell(c)}`)
  return `{${[...cells, `"${name}": ${value}`].join(', ')}}`
}

const factorOf = (percent: number): string => String((100 - percent) / 100)

const isCheaper = (key: string, price: string, percent: number): string =>
  `viewed_prices.exists(v, double(${cell(price)}) <= v.value * ${factorOf(percent)} && ${sameProduct('v', key)})`

/**
 * Returns the condition that a product costs some percent less than the lowest of its `viewed` prices, and the value
 * that lists those products. `rows` must select only prices that are numbers: one failure would fail the formula.
 */
export function cheaperProducts(
  products: Listed,
  price: string,
  viewed: Mapping,
  percent: number,
): { condition: Mapping; value: Mapping } {
  const { rows, key, columns } = products
  const cheaper = isCheaper(key, price, percent)
  const previous = `viewed_prices.filter(v, ${sameProduct('v', key)})[0].value`
  const condition: Mapping = {
    formula: `current_products != null && viewed_prices != null && current_products.exists(p, ${cheaper})`,
    with: { current_products: { ...rows, columns: [key, price] }, viewed_prices: viewed },
  }
  const value: Mapping = {
    formula: `current_products.filter(p, ${cheaper}).map(p, ${withMember(columns, 'previous_price', previous)})`,
    with: { current_products: { ...rows, columns }, viewed_prices: viewed },
  }
  return { condition, value }
}

/** Returns the condition that a cart has one of some products. `quantities` is its value with `per`. */
export const hasInCart = ({ rows, key }: Listed, quantities: Mapping): Mapping => ({
  formula: `current_products != null && cart_quantities != null && current_products.exists(p, ${isInCart(key)})`,
  with: { current_products: { ...rows, columns: [key] }, cart_quantities: quantities },
})

const isInCart = (key: string): string => `cart_quantities.exists(q, ${sameProduct('q', key)})`

/** Returns the value that lists those of some products that are in a cart, with their quantities. */
export function productsInCart({ rows, key, columns }: Listed, quantities: Mapping): Mapping {
  const quantity = `cart_quantities.filter(q, ${sameProduct('q', key)})[0].value`
  return {
    formula: `current_products.filter(p, ${isInCart(key)}).map(p, ${withMember(columns, 'quantity', quantity)})`,
    with: { current_products: { ...rows, columns }, cart_quantities: quantities },
  }
}

// The patterns of the formulas above, as text, so that they can be joined.
const anyCell = String.raw`p(?:\.\w+|\["[^"]+"\])`
const anySame = String.raw`[vq]\.key == ${anyCell}`
const anyCheaper = String.raw`viewed_prices\.exists\(v, double\(${anyCell}\) <= v\.value \* (0\.\d+) && ${anySame}\)`
const anyInCart = String.raw`cart_quantities\.exists\(q, ${anySame}\)`

/** Matches a formula that tests `current_products`, or lists some of them. It returns the factor of a price, if any. */
function match(c: Mapping, other: string, test: string): { factor?: string } | undefined {
  if (!isMapping(c.with) || !isMapping(c.with.current_products) || !isMapping(c.with[other])) return undefined
  const condition = String.raw`^current_products != null && ${other} != null && current_products\.exists\(p, ${test}\)$`
  const value = String.raw`^current_products\.filter\(p, ${test}\)\.map\(p, \{.*\}\)$`
  const found = new RegExp(condition).exec(String(c.formula)) ?? new RegExp(value).exec(String(c.formula))
  return found ? { factor: found[1] } : undefined
}

/** Returns the percentage of a condition or value that `cheaperProducts` returned. */
export function dropOf(c: Mapping): number | undefined {
  const found = match(c, 'viewed_prices', anyCheaper)
  return found && Number((100 - 100 * Number(found.factor)).toFixed(6))
}

/** Reports whether `hasInCart` or `productsInCart` returned a condition or value. */
export const readsCart = (c: Mapping): boolean => match(c, 'cart_quantities', anyInCart) !== undefined

/** Sets the percentage of the condition at path, and of the carried fields that list the same products. */
export function setDrop(yaml: string, path: Path, percent: number): string {
  const doc = read(yaml)
  const before = dropOf(plain(doc, path) as Mapping)
  const fields = Object.keys(plain(doc, ['carry']) ?? {}).map((name) => ['carry', name])
  let text = yaml
  for (const place of [path, ...fields]) {
    const c = plain(doc, place)
    if (!isMapping(c) || dropOf(c) !== before) continue
    text = set(text, [...place, 'formula'], String(c.formula).replace(/(?<=v\.value \* )0\.\d+/, factorOf(percent)))
  }
  return text
}
