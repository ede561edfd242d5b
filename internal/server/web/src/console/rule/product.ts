// The one formula that the builder has controls for: a price times a quantity.

import { isMapping } from './text'

/** Reports whether a property's name can be written in the formula. */
export const isFactor = (name: unknown): boolean => typeof name === 'string' && /^[A-Za-z_]\w*$/.test(name)

/** Returns a quantity as a factor. Numeric text counts as a number, and a missing or empty quantity as 1. */
export const quantityOf = (name: string): string =>
  `(properties.?${name}.orValue('') in ['', null] ? 1.0 : double(properties.${name}))`

/** Returns a formula with `quantityOf` in place of the factor that releases up to 0.8.0 wrote. */
export const modernized = (formula: unknown): string =>
  String(formula).replace(/\(has\(properties\.(\w+)\) \? double\(properties\.\1\) : 1\.0\)/, quantityOf('$1'))

/** Returns the formula. */
export const product = (price: string, quantity: string): { formula: string } => ({
  formula: `double(properties.${price}) * ${quantityOf(quantity)}`,
})

/** Returns the two properties of a value that `product` returned. */
export function factorsOf(value: unknown): [string, string] | undefined {
  if (!isMapping(value) || Object.keys(value).length !== 1) return undefined
  const [price, quantity] = [...String(value.formula).matchAll(/properties\.(\w+)/g)].map((match) => match[1])
  if (!price || !quantity) return undefined
  return modernized(value.formula) === product(price, quantity).formula ? [price, quantity] : undefined
}
