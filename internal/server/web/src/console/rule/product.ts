// The one formula that the builder has controls for: a price times a quantity.

import { isMapping } from './text'

/** Reports whether a property's name can be written in the formula. */
export const isFactor = (name: unknown): boolean => typeof name === 'string' && /^[A-Za-z_]\w*$/.test(name)

/** Returns the formula. Numeric text counts as a number, and a missing quantity as 1. */
export const product = (price: string, quantity: string): { formula: string } => ({
  formula: `double(properties.${price}) * (has(properties.${quantity}) ? double(properties.${quantity}) : 1.0)`,
})

/** Returns the two properties of a value that `product` returned. */
export function factorsOf(value: unknown): [string, string] | undefined {
  if (!isMapping(value) || Object.keys(value).length !== 1) return undefined
  const [price, quantity] = [...String(value.formula).matchAll(/properties\.(\w+)/g)].map((match) => match[1])
  return price && quantity && value.formula === product(price, quantity).formula ? [price, quantity] : undefined
}
