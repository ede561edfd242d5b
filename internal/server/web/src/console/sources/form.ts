// The form's view of a sync's document.

import { parseDocument } from 'yaml'
import { type Fields, isFields, textOf } from '../manage/document'

/** The trait of each chosen column. Without any, every column becomes the trait of its name. */
function traitsOf(columns: unknown): [column: string, trait: string][] {
  return (Array.isArray(columns) ? columns : []).flatMap((c): [string, string][] =>
    isFields(c) ? Object.entries(c).map(([trait, column]) => [textOf(column), trait]) : [[textOf(c), textOf(c)]],
  )
}

/** Column names match in any case, with or without separators. */
export const plainName = (name: string): string => name.toLowerCase().replace(/[-_ ]/g, '')

/** Returns the name under which a model has its key: the sync's `key`, unless `columns` renames that. */
export function keyColumn(d: Fields): string {
  const key = textOf(d.key)
  return traitsOf(d.columns).find(([column]) => plainName(column) === plainName(key))?.[1] ?? key
}

/** How many of its newest rows a list keeps. Without `rows`, it keeps all. */
type ListLimit = { list: string; rows: string; by: string }

function limitsOf(lists: unknown): ListLimit[] {
  return Object.entries(isFields(lists) ? lists : {}).map(([list, fields]) => {
    const newest = isFields(fields) && isFields(fields.newest) ? fields.newest : {}
    return { list, rows: textOf(newest.rows), by: textOf(newest.by) }
  })
}

/** Returns a sync's text with the limits that have changed. The lists keep their other fields and their comments. */
export function withLimits(text: string, before: ListLimit[], after: ListLimit[]): string {
  const changed = after.filter(({ rows, by }, i) => rows !== before[i]?.rows || by !== before[i]?.by)
  if (!changed.length) return text
  const document = parseDocument(text, { intAsBigInt: true })
  for (const { list, rows, by } of changed) {
    if (rows) document.setIn(['lists', list, 'newest'], { rows: Number(rows), by: by.trim() })
    else document.deleteIn(['lists', list, 'newest'])
  }
  return document.toString({ lineWidth: 0 })
}

export function formOf(d: Fields) {
  return {
    name: textOf(d.sync),
    /** `traits` or `model`. */
    loads: d.model ? 'model' : 'traits',
    model: textOf(d.model),
    /** `connection/NAME` or `directory/NAME`. */
    from: d.connection ? `connection/${d.connection}` : d.directory ? `directory/${d.directory}` : '',
    path: textOf(d.path),
    reads: d.query ? 'query' : 'table',
    table: textOf(d.table),
    query: textOf(d.query),
    key: textOf(d.key),
    traits: traitsOf(d.columns),
    types: Object.entries(isFields(d.types) ? d.types : {}).map(([column, type]) => [column, textOf(type)] as const),
    limits: limitsOf(d.lists),
    cursor: textOf(d.cursor),
    every: textOf(d.every),
    unset: d.removed === 'unset',
  }
}

export type Form = ReturnType<typeof formOf>

/** The fields that say which rows are read. */
export function originOf(f: Form, files: boolean): Fields {
  const [kind, name] = f.from.split('/')
  return {
    connection: kind === 'connection' ? name : '',
    directory: kind === 'directory' ? name : '',
    path: files ? f.path.trim() : '',
    table: !files && f.reads === 'table' ? f.table.trim() : '',
    query: !files && f.reads === 'query' ? f.query : '',
  }
}

export function documentOf(f: Form, files: boolean): Fields {
  const ofModel = f.loads === 'model'
  const columns = f.traits
    .filter(([column]) => ofModel || column !== f.key) // a model may rename its key
    .map(([column, trait]) => (trait === column ? column : new Map([[trait, column]])))
  // An empty list would mean every column.
  if (f.traits.length && !columns.length) throw new Error('Choose a column besides the user ID.')
  return {
    sync: f.name,
    model: ofModel ? f.model : '',
    ...originOf(f, files),
    key: f.key,
    columns: columns.length ? columns : undefined,
    types: f.types.length ? new Map(f.types) : undefined,
    cursor: ofModel ? '' : f.cursor,
    removed: f.unset && !ofModel ? 'unset' : '',
    every: f.every.trim(),
  }
}
