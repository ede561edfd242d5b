import type { Schemas } from '../api'
import { question } from '../ask'
import { type Named, type Property, setsTraits } from '../catalog'
import { describeModels } from '../sources/models'
import { copies } from './copies'
import type { Entity } from './entities'
import { columnsOf, type Model } from './models'
import { isMapping } from './text'

const mergedMax = 100 // values of a property
const quietMax = 2000 // events in an hour

/** What has come in lately, so that it can be chosen instead of typed. */
class Catalog {
  seen = $state.raw<Named[]>([]) // the most frequent first
  rejected = $state.raw<Schemas['JournalRejected'][]>([])
  estimated = $state(false) // the counts come from a sample
  loaded = $state(false)
  models = $state.raw<Model[]>([])
  modelsTrouble = $state('') // why they could not be read
  /** The entity of the definition that is being edited. Suggestions are limited to what it receives. */
  entity = $state.raw<Entity>()
  readonly traits = $derived(byName(this.seen.filter((n) => setsTraits(n, this.entity?.entity) || (this.entity?.groups && n.type === 'group')).flatMap((n) => n.properties)))

  async look(signal: AbortSignal): Promise<void> {
    const found = await question('catalog', {}, signal)
    ;[this.seen, this.rejected, this.estimated] = [found.events, found.rejected, found.estimated ?? false]
    this.loaded = true
  }

  /** Like `look`, but adds the names of the last three days if the site is so quiet that an hour may lack some. */
  async lookFurther(signal: AbortSignal): Promise<void> {
    await this.look(signal)
    const hour = this.seen
    if (hour.reduce((sum, n) => sum + n.count, 0) > quietMax) return
    const { events } = await question('catalog', { over: 3 * 86_400 }, signal)
    this.seen = [...events, ...hour.filter((n) => !events.some((e) => e.type === n.type && e.name === n.name && e.entity === n.entity))]
  }

  /** Reads the models and their columns. That samples events, so a page does it once. */
  async readModels(signal?: AbortSignal): Promise<void> {
    try {
      this.models = await describeModels(signal)
      this.modelsTrouble = ''
    } catch (error) {
      this.modelsTrouble = (error as Error).message
    }
  }

  /** The columns of models that an event reaches through its ids. */
  columnsOf(event: Named): Property[] {
    return columnsOf(this.models, event.name ?? '', [...byName(event.properties).keys()])
  }

  /** Those of a call as the language has it: event, page or screen. */
  called(call: string): Named[] {
    return this.seen.filter((n) => n.name && n.type === (call === 'event' ? 'track' : call) && (!this.entity || copies(this.entity, n.name)))
  }

  /** A call's events by the most frequent spelling of their name. */
  spellings(call: string): Map<string, Named[]> {
    const groups = new Map<string, Named[]>()
    for (const n of this.called(call)) groups.set(n.spellingOf ?? n.name!, [...(groups.get(n.spellingOf ?? n.name!) ?? []), n])
    return new Map([...groups.values()].map((all) => [all[0]!.name!, all]))
  }

  /** The names of traits, or of a call's events. */
  names(kind: string): string[] {
    return kind === 'trait' ? [...this.traits.keys()] : this.called(kind).map((n) => n.name!)
  }

  of(call: string, name: unknown): Named | undefined {
    return this.called(call).find((n) => n.name === name)
  }

  /** The properties of all events of a call that have a name or match a pattern. The most frequent event's values come first. */
  propertiesOf(call: string, name: unknown, of = (n: Named): Property[] => n.properties): Property[] {
    const matches = (n: Named) => (String(name).endsWith('*') ? n.name!.startsWith(String(name).slice(0, -1)) : n.name === name)
    const merged = new Map<string, Property>()
    for (const p of this.called(call).filter(matches).flatMap(of)) {
      const first = merged.get(p.name)
      merged.set(p.name, first ? { ...first, values: [...first.values, ...p.values.filter((v) => !first.values.some((w) => w.value === v.value))].slice(0, mergedMax) } : p)
    }
    return [...merged.values()]
  }

  /** What a condition can read of those events: their properties, and the columns that they reach. */
  pathsOf(call: string, name: unknown): Property[] {
    return this.propertiesOf(call, name, (n) => [...n.properties, ...this.columnsOf(n)])
  }
}

export type Properties = ReadonlyMap<string, Property>

export const byName = (all: Property[] = []): Properties => new Map([...all, ...all.flatMap(fieldsOf)].map((p) => [p.name, p]))

/** Returns the fields of an object, or of a list's rows, under their dotted paths. It knows them from the most frequent values. */
function fieldsOf(p: Property): Property[] {
  const fields = new Map<string, Set<unknown>>()
  for (const [name, value] of p.values.flatMap((v) => v.value).filter(isMapping).flatMap(Object.entries)) {
    if (typeof value !== 'object') fields.set(name, (fields.get(name) ?? new Set()).add(value))
  }
  return [...fields].map(([name, seen]) => {
    const types = new Set([...seen].map((value) => (typeof value === 'string' ? 'text' : typeof value)))
    return { name: `${p.name}.${name}`, kind: types.size === 1 ? [...types][0]! : 'mixed', share: p.share, distinct: seen.size, values: [...seen].map((value) => ({ value, share: 1 / seen.size })) }
  })
}

/** Returns the fields of a list's rows, by their paths within a row. */
export const rowFields = (all: Properties, list: string): Properties => new Map([...all].filter(([name]) => name.startsWith(`${list}.`)).map(([name, p]) => [name.slice(list.length + 1), p]))

/** In a few words: the range of numbers, or the most frequent values. */
export function values(p: Property): string {
  if (p.kind === 'number' && p.least !== undefined && p.least !== p.most) return `${p.least} to ${p.most}`
  if (p.values.some(({ value }) => [value].flat().some(isMapping))) return p.kind
  return p.values.slice(0, 3).map(({ value }) => String(value)).join(', ')
}

export const catalog = new Catalog()
