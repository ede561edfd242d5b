// What the keys of a scope are called. An empty scope is that of users.

import { number } from './words'

export const noun = (scope?: string): string => (scope || 'user').replace(/[-_]/g, ' ')

export function nouns(scope?: string): string {
  const one = noun(scope)
  if (/[^aeiou]y$/.test(one)) return one.slice(0, -1) + 'ies'
  return one + (/(s|x|z|ch|sh)$/.test(one) ? 'es' : 's')
}

export const counted = (n: number, scope?: string): string => `${number(n)} ${n === 1 ? noun(scope) : nouns(scope)}`

export const capitalized = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1)

/** Returns the key for a name. */
export const slugOf = (name: string): string =>
  name
    .toLowerCase()
    .normalize('NFKD')
    .replace(/\p{M}/gu, '')
    .match(/[a-z0-9]+/g)
    ?.join('-') ?? ''
