import { type Document, isCollection, isMap, isNode, isScalar, isSeq, type Node, type Pair, parseDocument, Scalar, stringify, visit, YAMLMap, YAMLParseError, type YAMLSeq } from 'yaml'

/** Changes one place of a YAML text, and leaves all other lines as they were written. */

export type Path = readonly (string | number)[]

export type Mapping = Record<string, unknown>

export const isMapping = (value: unknown): value is Mapping => typeof value === 'object' && value !== null && !Array.isArray(value)

/** Parses a definition. A document without errors is empty or a mapping, and has no unresolved or circular alias. */
export function read(text: string): Document.Parsed {
  const doc = parseDocument(text, { prettyErrors: false })
  try {
    const value: unknown = JSON.parse(JSON.stringify(doc.toJS()))
    if (value !== null && !isMapping(value)) throw new Error('a definition must be a mapping')
  } catch (error) {
    doc.errors.push(new YAMLParseError([0, text.length], 'IMPOSSIBLE', (error as Error).message))
  }
  return doc
}

export const at = (doc: Document, path: Path): unknown => (path.length ? doc.getIn(path, true) : doc.contents)

/** Returns the value at a path, also through aliases. */
export function plain(doc: Document, path: Path): unknown {
  try {
    return path.reduce<unknown>((value, key) => (value && typeof value === 'object' && Object.hasOwn(value, key) ? (value as Mapping)[key] : undefined), valueOf(doc))
  } catch {
    return undefined // an unresolved alias, which read reports
  }
}

const values = new WeakMap<Document, unknown>()

function valueOf(doc: Document): unknown {
  if (!values.has(doc)) values.set(doc, doc.toJS())
  return values.get(doc)
}

/** One change in two forms: what the document must mean afterwards, and how to make it in the syntax tree. */
interface Change {
  meaning: (all: unknown) => unknown
  tree: (doc: Document) => void
}

/** Puts a value at a path: in place of the one there, or as a new key at the end of its mapping. */
export function set(text: string, path: Path, value: unknown): string {
  const doc = read(text)
  if (doc.errors.length) return text
  const there = at(doc, path)
  const wanted: Change = { meaning: (all) => put(all, path, value), tree: (d) => d.setIn(path, d.createNode(value)) }
  if (isNode(there) && there.range && !(isScalar(there) && there.value === null)) {
    const [from, to] = [there.range[0], end(text, there)]
    return checked(text, text.slice(0, from) + inline(value) + text.slice(to), wanted)
  }
  const map = at(doc, path.slice(0, -1))
  const key = path[path.length - 1]
  if (isMap(map) && map.has(key)) {
    // A key with nothing behind it.
    const name = pairOf(map, key!).key as { range: [number, number, number] }
    const colon = text.indexOf(':', name.range[1]) + 1
    return checked(text, text.slice(0, colon) + below(value, column(text, name.range[0]), key) + text.slice(colon), wanted)
  }
  if (!isMap(map) || map.items.length === 0 || typeof key !== 'string') return anew(text, wanted)
  const last = map.items[map.items.length - 1]!
  const to = endOfPair(text, last)
  if (map.flow) return checked(text, `${text.slice(0, to)}, ${inline(key)}: ${inline(value)}${text.slice(to)}`, wanted)
  const indent = column(text, (map.items[0]!.key as { range: [number] }).range[0])
  const line = lineEnd(text, to)
  return checked(text, `${text.slice(0, line)}\n${' '.repeat(indent)}${inline(key)}:${below(value, indent, key)}${text.slice(line)}`, wanted)
}

/** Adds a value to the list at a path. */
export function append(text: string, path: Path, value: unknown): string {
  const doc = read(text)
  if (doc.errors.length) return text
  const list = at(doc, path)
  const items = plain(doc, path)
  if (!Array.isArray(items) || items.length === 0) return set(text, path, [value])
  const wanted: Change = { meaning: (all) => put(all, path, [...items, value]), tree: (d) => d.addIn(path, d.createNode(value)) }
  if (!isSeq(list)) return anew(text, wanted)
  const last = list.items[list.items.length - 1]
  if (!isNode(last)) return anew(text, wanted)
  const to = end(text, last)
  if (list.flow) return checked(text, `${text.slice(0, to)}, ${inline(value)}${text.slice(to)}`, wanted)
  const indent = dash(text, list.items[0] as { range: [number] })
  const line = lineEnd(text, to)
  return checked(text, `${text.slice(0, line)}\n${' '.repeat(indent)}- ${block(value, indent + 2)}${text.slice(line)}`, wanted)
}

/** Takes away what is at a path, with the comment behind it. */
export function remove(text: string, path: Path): string {
  const doc = read(text)
  if (doc.errors.length) return text
  const parent = at(doc, path.slice(0, -1))
  const key = path[path.length - 1]!
  if (plain(doc, path) === undefined) return text
  const wanted: Change = { meaning: (all) => put(all, path, undefined), tree: (d) => d.deleteIn(path) }
  if (!isCollection(parent) || parent.items.length < 2) return anew(text, wanted)
  const index = isMap(parent) ? parent.items.indexOf(pairOf(parent, key)) : Number(key)
  const [from, to] = extent(text, parent as YAMLMap | YAMLSeq, index)
  if (parent.flow) {
    const next = index + 1 < parent.items.length ? extent(text, parent as YAMLMap | YAMLSeq, index + 1)[0] : to
    const start = next === to ? extent(text, parent as YAMLMap | YAMLSeq, index - 1)[1] : from
    return checked(text, text.slice(0, start) + text.slice(next), wanted)
  }
  if (index === 0 && isMap(parent)) {
    // What stands before the first key, such as a dash, belongs to the mapping.
    return checked(text, text.slice(0, from) + text.slice(extent(text, parent, 1)[0]), wanted)
  }
  return checked(text, text.slice(0, lineStart(text, from)) + text.slice(lineEnd(text, to) + 1), wanted)
}

/** Gives a key of the mapping at a path another name. */
export function rename(text: string, path: Path, from: string, to: string): string {
  const doc = read(text)
  const old = plain(doc, path)
  if (doc.errors.length || !isMapping(old) || !Object.hasOwn(old, from) || Object.hasOwn(old, to)) return text
  const wanted: Change = {
    meaning: (all) => put(put(all, [...path, from], undefined), [...path, to], old[from]),
    tree: (d) => (pairOf(at(d, path) as YAMLMap, from).key = new Scalar(to)),
  }
  const map = at(doc, path)
  if (!isMap(map) || !map.has(from)) return anew(text, wanted)
  const { range } = pairOf(map, from).key as { range: [number, number] }
  const name = /^["']/.test(text.slice(range[0])) ? JSON.stringify(to) : inline(to) // JSON's "a":1 needs its quotes
  return checked(text, text.slice(0, range[0]) + name + text.slice(range[1]), wanted)
}

/** Makes the condition at a path the first member of a group, beside another. */
export function join(text: string, path: Path, word: string, other: unknown): string {
  const doc = read(text)
  if (doc.errors.length) return text
  const node = at(doc, path)
  const old = plain(doc, path)
  const wanted: Change = {
    meaning: (all) => put(all, path, { [word]: [old, other] }),
    tree: (d) => d.setIn(path, d.createNode({ [word]: [at(d, path), other] })),
  }
  if (!isMap(node) || !node.range) return anew(text, wanted)
  const key = path[path.length - 1]
  const [from, to] = [node.range[0], end(text, node)]
  const inList = typeof key === 'number'
  if (!inList && typeof key !== 'string') return anew(text, wanted)
  const outer = inList ? column(text, from) - 2 : column(text, (pairOf(at(doc, path.slice(0, -1)) as YAMLMap, key).key as { range: [number] }).range[0])
  const first = outer + 2 // of the group's word
  const shift = first + 4 - column(text, from)
  const body = text
    .slice(from, to)
    .split('\n')
    .map((line, i) => (i === 0 || node.flow || !line.trim() ? line : shift >= 0 ? ' '.repeat(shift) + line : line.slice(-shift)))
    .join('\n')
  const before = text.slice(0, from).replace(/[ \n]+$/, '')
  const head = inList ? ' ' : `\n${' '.repeat(first)}`
  const dashes = ' '.repeat(first + 2) + '- '
  const comment = /^[ \t]*#.*/.exec(text.slice(to, lineEnd(text, to)))?.[0] ?? ''
  const group = `${head}${word}:\n${dashes}${body}${comment}\n${dashes}${block(other, first + 4)}`
  return checked(text, before + group + text.slice(to + comment.length), wanted)
}

/** Puts the list item at a path and the one before it in a group of their own. */
export function pair(text: string, path: Path, word: string): string {
  const doc = read(text)
  if (doc.errors.length) return text
  const first = [...path.slice(0, -1), Number(path.at(-1)) - 1]
  return anew(text, {
    meaning: (all) => put(put(all, path, undefined), first, { [word]: [plain(doc, first), plain(doc, path)] }),
    tree(d) {
      d.setIn(first, d.createNode({ [word]: [at(d, first), at(d, path)] }))
      d.deleteIn(path)
    },
  })
}

/** The text if it says what is wanted; else the same document written anew. */
function checked(before: string, after: string, wanted: Change): string {
  return says(after, wanted.meaning(read(before).toJS())) ? after : anew(before, wanted)
}

function says(text: string, value: unknown): boolean {
  const doc = read(text)
  return doc.errors.length === 0 && same(doc.toJS(), value)
}

/** Changes the syntax tree, which keeps comments and long integers. If that changes anything else, it returns the text as it was. */
function anew(text: string, wanted: Change): string {
  const doc: Document = parseDocument(text, { intAsBigInt: true })
  expandAliases(doc)
  doc.contents ??= new YAMLMap()
  try {
    wanted.tree(doc)
  } catch {
    return text // the path leads through a scalar
  }
  const after = doc.toString({ lineWidth: 0, flowCollectionPadding: false })
  return says(after, wanted.meaning(read(text).toJS())) ? after : text
}

/** Replaces every alias by a copy of its value, so that a change affects one place only. */
function expandAliases(doc: Document) {
  const anchored = new Map<string, Node>()
  visit(doc, {
    Alias: (_, alias) => anchored.get(alias.source)!.clone() as Node,
    Value(_, node) {
      if (node.anchor) anchored.set(node.anchor, node)
      node.anchor = undefined
    },
  })
}

export const same = (a: unknown, b: unknown): boolean => JSON.stringify(sorted(a)) === JSON.stringify(sorted(b))

const sorted = (v: unknown): unknown =>
  Array.isArray(v) ? v.map(sorted) : v && typeof v === 'object' ? Object.fromEntries(Object.entries(v).sort(([a], [b]) => (a < b ? -1 : 1)).map(([k, x]) => [k, sorted(x)])) : v

/** A copy in which a path has another value; undefined takes it away. */
function put(all: unknown, path: Path, value: unknown): unknown {
  if (path.length === 0) return value
  const [key, ...rest] = path
  if (Array.isArray(all)) {
    const copy = [...all]
    if (rest.length === 0 && value === undefined) copy.splice(Number(key), 1)
    else copy[Number(key)] = put(copy[Number(key)], rest, value)
    return copy
  }
  const copy: Record<string, unknown> = { ...(all as Record<string, unknown> | null) }
  const next = put(copy[String(key)], rest, value)
  if (next === undefined) delete copy[String(key)]
  else copy[String(key)] = next
  return copy
}

/** A value on one line, as people write it. */
function inline(value: unknown): string {
  return stringify(value, { collectionStyle: 'flow', lineWidth: 0, flowCollectionPadding: false }).trimEnd()
}

const shortMax = 48

/** A value behind a key: on the same line where it is short, but for a rule. */
function below(value: unknown, indent: number, key?: unknown): string {
  const lists = value !== null && typeof value === 'object' && Object.values(value).some((v) => Array.isArray(v) || (Array.isArray(value) && typeof v === 'object'))
  const small = value === null || typeof value !== 'object' || (key !== 'when' && !lists && inline(value).length <= shortMax)
  return small ? ' ' + inline(value) : `\n${' '.repeat(indent + 2)}${block(value, indent + 2)}`
}

function block(value: unknown, indent: number): string {
  if (value === null || typeof value !== 'object') return inline(value)
  const entries = Array.isArray(value) ? value.map((v) => `- ${block(v, indent + 2)}`) : Object.entries(value).map(([k, v]) => `${inline(k)}:${below(v, indent)}`)
  return entries.join(`\n${' '.repeat(indent)}`)
}

const pairOf = (map: YAMLMap, key: unknown): Pair => map.items.find((p) => (isScalar(p.key) ? p.key.value : p.key) === key)!

/** Where a node ends, without the blanks and comments behind it. */
function end(text: string, node: unknown): number {
  if (isCollection(node) && !node.flow && node.items.length) {
    const last = node.items[node.items.length - 1]
    return isMap(node) ? endOfPair(text, last as Pair) : end(text, last)
  }
  const to = (node as { range: [number, number] }).range[1]
  return to - (text.slice(0, to).length - text.slice(0, to).trimEnd().length)
}

const endOfPair = (text: string, pair: Pair): number =>
  isNode(pair.value) && pair.value.range && !(isScalar(pair.value) && pair.value.value === null && pair.value.source === '') ? end(text, pair.value) : text.indexOf(':', (pair.key as { range: [number, number] }).range[1]) + 1

function extent(text: string, parent: YAMLMap | YAMLSeq, index: number): [number, number] {
  const item = parent.items[index]
  if (isMap(parent)) return [((item as Pair).key as { range: [number] }).range[0], endOfPair(text, item as Pair)]
  return [(item as { range: [number] }).range[0], end(text, item)]
}

const lineStart = (text: string, i: number): number => text.lastIndexOf('\n', i - 1) + 1

const lineEnd = (text: string, i: number): number => (text.indexOf('\n', i) < 0 ? text.length : text.indexOf('\n', i))

const column = (text: string, i: number): number => i - lineStart(text, i)

/** The column of the dash before an item. */
const dash = (text: string, item: { range: [number] }): number => column(text, text.lastIndexOf('-', item.range[0] - 1))
