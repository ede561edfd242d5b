import { onMount } from 'svelte'
import { SvelteMap } from 'svelte/reactivity'
import type { Schemas } from '../api'
import { keepAsking } from '../ask'
import type { Row } from '../live.svelte'
import { Latest } from '../manage/request.svelte'
import { rest } from '../rest'

export type Stages = Schemas['FunnelStages']

const every = 2000
/** A funnel may scan every user, so an open page waits this many times as long as the last one took. */
const restShare = 10

/** Each audience's latest funnel, so that a list shows what its page has just shown. A failed read has no report. */
const listed = new SvelteMap<string, { at: number; report?: Schemas['FunnelReport'] }>()

async function readFunnel(key: string, signal: AbortSignal): Promise<Schemas['FunnelReport']> {
  const at = performance.now()
  const path = `audiences/${encodeURIComponent(key)}/funnel`
  const report = await rest<Schemas['FunnelReport']>('GET', path, undefined, signal)
  listed.set(key, { at, report })
  return report
}

/** An audience's funnel, read again while the component that created it is mounted. An empty key reads none. */
export class Funnels extends Latest<Schemas['FunnelReport']> {
  running = $state(false)
  readonly #key: () => string
  readonly #closed = new AbortController()
  #due = 0

  constructor(key: () => string) {
    super()
    this.#key = key
    onMount(() => {
      const stop = keepAsking(every, async () => (performance.now() < this.#due ? undefined : this.refresh()))
      return () => {
        stop()
        this.#closed.abort()
      }
    })
  }

  async refresh(): Promise<void> {
    if (this.running || !this.#key()) return
    this.running = true
    const [began, { signal }] = [performance.now(), this.#closed]
    await this.read(() => readFunnel(this.#key(), signal), signal)
    this.#due = began + (1 + restShare) * (performance.now() - began)
    this.running = false
  }
}

/** Returns the figures that the list of campaigns and a campaign's page share. Converted needs a goal. */
export function totalsOf({ overall, lift }: Schemas['FunnelReport']): { Messages: number; Converted?: number } {
  return { Messages: overall.deliveries, Converted: lift?.goal ? overall.converted : undefined }
}

let listDue = 0

/** Reads the funnels of a list that are older than `ageMax` milliseconds: one at a time, the stalest first. */
export function followListed(keys: () => string[], ageMax: number): typeof listed {
  const readAt = (key: string) => listed.get(key)?.at ?? -ageMax

  async function readNext(signal: AbortSignal) {
    const began = performance.now()
    const stale = keys().filter((key) => began - readAt(key) > ageMax)
    const [key] = stale.sort((a, b) => readAt(a) - readAt(b))
    if (!key || began < listDue) return
    await readFunnel(key, signal).catch(() => {
      if (!signal.aborted) listed.set(key, { at: began })
    })
    listDue = began + (1 + restShare) * (performance.now() - began)
  }

  onMount(() => keepAsking(200, readNext))
  return listed
}

/** Reads the funnels of the shown audiences that have a destination. */
export function followFunnels(shown: () => Row[], all: Latest<Schemas['DestinationStatus'][]>) {
  const stored = $derived(all.value?.filter((d) => d.kind === 'stored') ?? [])
  const sends = (row: Row) => stored.some((d) => (d.audience ? d.audience === row.key : !row.is.scope))
  const keys = () => shown().flatMap((row) => (sends(row) ? [row.key] : []))
  return { sends, listed: followListed(keys, 15_000) }
}
