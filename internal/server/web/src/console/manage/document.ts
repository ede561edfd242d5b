// Forms edit a resource's YAML text field by field, so that comments, long integers and the
// fields that a form does not show stay as they are.

import { Document, parse, parseDocument, stringify } from 'yaml'

export type Fields = Record<string, unknown>

export const readValue = (text: string): unknown => parse(text, { intAsBigInt: true })

export const writeValue = (value: unknown) =>
  stringify(value, { collectionStyle: 'flow', flowCollectionPadding: false, lineWidth: 0 }).trim()

export const readFields = (text: string) => (readValue(text) ?? {}) as Fields

/** Returns the text with the fields in which `after` differs from `before`, or else from the text. An empty field is removed. */
export function withChanges(text: string, before: Fields, after: Fields): string {
  const document = text ? parseDocument(text, { intAsBigInt: true }) : new Document({})
  const old = { ...readFields(text), ...before }
  for (const [name, value] of Object.entries(after)) {
    if (text && writeValue(value ?? '') === writeValue(old[name] ?? '')) continue
    if (value === undefined || value === '') document.delete(name)
    else document.set(name, value)
  }
  // Quoted, so that text such as 1_000 or 2026-01-02 stays text in every YAML version.
  return document.toString({ defaultStringType: 'QUOTE_DOUBLE', defaultKeyType: 'PLAIN', lineWidth: 0 })
}

export const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

export const textOf = (value: unknown) => (value === undefined || value === null ? '' : String(value))
