// Takes over a definition that the node has edited, without losing the author's comments and layout.

import { isMapping, type Path, plain, read, remove, same, set } from './text'

function change(text: string, path: Path, from: unknown, to: unknown): string {
  if (same(from, to)) return text
  if (Array.isArray(from) && Array.isArray(to) && from.length === to.length) {
    return to.reduce<string>((changed, item, i) => change(changed, [...path, i], from[i], item), text)
  }
  if (!isMapping(from) || !isMapping(to)) return set(text, path, to)
  const added = Object.keys(to).reduce((changed, key) => change(changed, [...path, key], from[key], to[key]), text)
  const dropped = Object.keys(from).filter((key) => !Object.hasOwn(to, key))
  return dropped.reduce((changed, key) => remove(changed, [...path, key]), added)
}

/** Gives a path a new value, and changes only the places below it that differ. */
export const patchAt = (text: string, path: Path, to: unknown): string =>
  change(text, path, plain(read(text), path), to)

/** Changes only those places of a text at which the edited one says something else. */
export function patch(text: string, edited: string): string {
  const wanted = plain(read(edited), [])
  const patched = patchAt(text, [], wanted)
  return same(plain(read(patched), []), wanted) ? patched : edited
}
