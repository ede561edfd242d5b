// Finds the model with a site's products, and the columns that the templates read.

import type { Property } from '../catalog'
import { idsOf, type Model } from '../rule/models'
import type { Mapping } from '../rule/text'
import { plainName } from '../sources/form'
import type { Role, Site } from './templates'

/** An installation's models, and what the user has chosen in place of the guesses. An empty column is none. */
export interface Tables {
  models: Model[]
  model?: string
  price?: string
  stock?: string
}

/** A column that says whether a product can be bought, with the comparison for each answer. */
interface Stock {
  column: string
  available: unknown
  soldOut: unknown
}

export interface Products {
  model: Model
  /** The id path of the template's events. */
  id: string
  key: string
  price?: Property
  stockColumn?: Property
  /** It is absent if the values of `stockColumn` are not understood. */
  stock?: Stock
  /** The columns that a message gets. */
  columns: string[]
}

/** What a template reads: the events that must name a product, and the column without which it is wrong. */
export interface ProductUse {
  roles: Role[]
  needs?: 'price' | 'stock'
}

// Names of columns, in lower case and without separators.
const prices = ['price', 'currentprice', 'unitprice', 'saleprice']
const stocks = ['instock', 'isinstock', 'available', 'isavailable', 'availability', 'stockstatus', 'stock']
const quantities = ['stockquantity', 'inventory', 'inventoryquantity', 'quantity', 'qty']
const soldOuts = ['soldout', 'issoldout', 'outofstock', 'isoutofstock']
const details = [
  ['name', 'productname', 'itemname', 'title'],
  ['image', 'imageurl', 'imagelink'],
  ['url', 'producturl', 'link'],
]

function columnNamed(model: Model, names: string[], chosen?: string): Property | undefined {
  if (chosen !== undefined) return model.properties.find((column) => column.name === chosen)
  return names.flatMap((name) => model.properties.filter((column) => plainName(column.name) === name))[0]
}

const textsOf = (column: Property): string[] => column.values.map(({ value }) => String(value))

/** Numbers may be text, as those of a CSV file are. */
const hasNumbers = (column: Property): boolean =>
  column.kind === 'number' || textsOf(column).some((text) => /^-?(0|[1-9]\d*)(\.\d+)?$/.test(text))

function stockOf(column: Property): Stock | undefined {
  const texts = textsOf(column)
  const inverted = soldOuts.includes(plainName(column.name))
  const stock = (yes: unknown, no: unknown): Stock => ({
    column: column.name,
    available: inverted ? no : yes,
    soldOut: inverted ? yes : no,
  })
  if (hasNumbers(column)) return stock({ gt: 0 }, { lte: 0 })
  if (texts.some((text) => /^(true|True|TRUE|t|false|False|FALSE|f)$/.test(text))) return stock(true, false)
  const yes = texts.filter((text) => /^(yes|y|instock|available)$/.test(plainName(text)))
  return yes.length ? stock(yes, { not_in: yes, exists: true }) : undefined
}

/** Returns a model's id path that the events of all roles carry. An event that was not seen carries any. */
function idOf(site: Site, model: Model, roles: Role[]): string | undefined {
  const sent = roles.filter((role) => site.sends(role))
  const carried = sent.map((role) => idsOf(model, site.events[role], site.propertiesOf(role)))
  const shortestFirst = [...model.ids].sort((a, b) => a.length - b.length)
  return shortestFirst.find((id) => carried.every((ids) => ids.includes(id)))
}

/** Returns the chosen model, or else one that is named like products. Every event may also name an account. */
export function productModel({ models, model: chosen }: Tables): Model | undefined {
  const ofProducts = (name: string): boolean => /product|item|sku|variant|catalog/i.test(name)
  if (chosen) return models.find((model) => model.name === chosen)
  return models.find((model) => ofProducts(model.name)) ?? models.find((model) => model.ids.some(ofProducts))
}

/** Without a model, it returns an example, so that every template has a definition. `lackOfProducts` then says why. */
export function productsOf(site: Site, roles: Role[]): Products {
  const model = productModel(site.tables) ?? { name: 'product', ids: [], properties: [], matches: [] }
  const key = model.key ?? 'id'
  const price = columnNamed(model, prices, site.tables.price)
  const stockColumn = columnNamed(model, [...stocks, ...soldOuts, ...quantities], site.tables.stock)
  const shown = [...details.map((names) => columnNamed(model, names)), price]
  return {
    model,
    id: idOf(site, model, roles) ?? 'product_id',
    key,
    price,
    stockColumn,
    stock: stockColumn && stockOf(stockColumn),
    columns: [...new Set([key, ...shown.flatMap((column) => column?.name ?? [])])],
  }
}

/** Returns the filter for the products that can be bought, which is empty if the model does not say. */
export const available = ({ stock }: Products): Mapping => (stock ? { [stock.column]: stock.available } : {})

const example = (column: Property): string => `${column.name} has values such as “${textsOf(column)[0] ?? ''}”`

/** Says why the model's stock is not used, or returns ''. */
export function lackOfStock({ model, stockColumn, stock }: Products): string {
  if (!stockColumn) return `Found no column of the model ${model.name} that says what is in stock.`
  return stock ? '' : `The column ${example(stockColumn)}, which do not say what is in stock.`
}

function lackOfPrice({ model, price }: Products): string {
  if (!price) return `Found no column of the model ${model.name} with prices.`
  if (hasNumbers(price)) return ''
  return `The column ${example(price)}, which are not numbers. An administrator can set its type under Sources.`
}

/** Says why a template cannot read the site's products, or returns ''. */
export function lackOfProducts(site: Site, { roles, needs }: ProductUse): string {
  const model = productModel(site.tables)
  if (!model) return 'Found no model with your products. An administrator can load them under Sources.'
  if (!model.properties.length) return `The model ${model.name} has not been loaded yet. See Sources.`
  if (!model.key) return `The model ${model.name} has no source. An administrator can add one under Sources.`
  if (!idOf(site, model, roles)) {
    const events = roles.map((role) => site.events[role]).join(' and ')
    return `Found no ID of the model ${model.name} in ${events}. An administrator can name its property under Sources.`
  }
  if (!needs) return ''
  const products = productsOf(site, roles)
  return needs === 'price' ? lackOfPrice(products) : lackOfStock(products)
}
