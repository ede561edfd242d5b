/** What the shop sells. Prices are in euros. */
export interface Product {
  id: string
  name: string
  category: 'laptops' | 'headphones' | 'books'
  price: number
  hue: number
}

export const products: readonly Product[] = [
  { id: 'fjord-14', name: 'Fjord 14', category: 'laptops', price: 1319.99, hue: 200 },
  { id: 'dune-13', name: 'Dune 13', category: 'laptops', price: 1199.99, hue: 32 },
  { id: 'heath-16', name: 'Heath 16', category: 'laptops', price: 1559.99, hue: 255 },
  { id: 'hush-2', name: 'Hush 2', category: 'headphones', price: 189.99, hue: 170 },
  { id: 'murmur', name: 'Murmur', category: 'headphones', price: 79.99, hue: 340 },
  { id: 'boom', name: 'Boom', category: 'headphones', price: 129.99, hue: 85 },
  { id: 'knots', name: 'Knots for everyone', category: 'books', price: 24.99, hue: 20 },
  { id: 'tides', name: 'Reading the tides', category: 'books', price: 31.99, hue: 215 },
  { id: 'masts', name: 'A short history of masts', category: 'books', price: 19.99, hue: 120 },
]

export interface Plan {
  name: string
  price: number
  gives: readonly string[]
  button: string
}

export const plans: readonly Plan[] = [
  { name: 'Free', price: 0, gives: ['3-day delivery', '14-day returns', 'Repairs at cost'], button: 'Your plan' },
  { name: 'Pro', price: 9, gives: ['Next-day delivery', '60-day returns', 'Two years of repairs'], button: 'Try Pro' },
  { name: 'Studio', price: 29, gives: ['Same-day delivery', '60-day returns', 'Replacement within a day'], button: 'Talk to us' },
]

export function euros(amount: number): string {
  return '€' + amount.toLocaleString('en', { minimumFractionDigits: 2, maximumFractionDigits: 2 })
}
