import { person } from '../route.svelte'

/** The address that the Users page is asked to find. It is kept out of the URL, which browsers record. */
export const pending = $state({ address: '' })

/** Starts a search for a user, and returns the page that shows its result. */
export function search(text: string): string {
  const plain = text.replace(/[\s\p{Cf}]/gu, '')
  if (!/.@./.test(plain) && !/^\+?\d{5,20}$/.test(plain.replace(/[()./\p{Pd}]/gu, ''))) return person(text)
  pending.address = text
  return '#/people'
}
