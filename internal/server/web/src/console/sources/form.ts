// The form's view of a sync's document.

import { type Fields, isFields, textOf } from '../manage/document'

/** The trait of each chosen column. Without any, every column becomes the trait of its name. */
function traitsOf(columns: unknown): [column: string, trait: string][] {
  return (Array.isArray(columns) ? columns : []).flatMap((c): [string, string][] =>
    isFields(c) ? Object.entries(c).map(([trait, column]) => [textOf(column), trait]) : [[textOf(c), textOf(c)]],
  )
}

export function formOf(d: Fields) {
  return {
    name: textOf(d.sync),
    /** `connection/NAME` or `directory/NAME`. */
    from: d.connection ? `connection/${d.connection}` : d.directory ? `directory/${d.directory}` : '',
    path: textOf(d.path),
    reads: d.query ? 'query' : 'table',
    table: textOf(d.table),
    query: textOf(d.query),
    key: textOf(d.key),
    traits: traitsOf(d.columns),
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
  const columns = f.traits
    .filter(([column]) => column !== f.key)
    .map(([column, trait]) => (trait === column ? column : new Map([[trait, column]])))
  // An empty list would mean every column.
  if (f.traits.length && !columns.length) throw new Error('Choose a column besides the user ID.')
  return {
    sync: f.name,
    ...originOf(f, files),
    key: f.key,
    columns: columns.length ? columns : undefined,
    cursor: f.cursor,
    removed: f.unset ? 'unset' : '',
    every: f.every.trim(),
  }
}
