import { question } from '../ask'
import type { Named, Property } from '../catalog'

/** What has come in lately, so that it can be chosen instead of typed. */
class Catalog {
  seen = $state.raw<Named[]>([]) // the most frequent first
  readonly traits = $derived(byName(this.seen.filter((n) => n.type === 'traits' || n.type === 'identify').flatMap((n) => n.properties)))

  async look(signal: AbortSignal): Promise<void> {
    this.seen = (await question('catalog', {}, signal)).events
  }

  /** Those of a call as the language has it: event, page or screen. */
  called(call: string): Named[] {
    return this.seen.filter((n) => n.name && n.type === (call === 'event' ? 'track' : call))
  }

  of(call: string, name: unknown): Named | undefined {
    return this.called(call).find((n) => n.name === name)
  }
}

export type Properties = ReadonlyMap<string, Property>

export const byName = (all: Property[] = []): Properties => new Map(all.map((p) => [p.name, p]))

/** In a few words: the range of numbers, or the most frequent values. */
export function values(p: Property): string {
  if (p.kind === 'number' && p.least !== undefined && p.least !== p.most) return `${p.least} to ${p.most}`
  return p.values.slice(0, 3).map(({ value }) => String(value)).join(', ')
}

export const catalog = new Catalog()
