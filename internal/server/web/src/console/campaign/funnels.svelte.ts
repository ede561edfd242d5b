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

const readFunnel = (key: string, signal: AbortSignal) =>
  rest<Schemas['FunnelReport']>('GET', `audiences/${encodeURIComponent(key)}/funnel`, undefined, signal)

/** An audience's funnel, read again while the component that created it is mounted. */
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
    if (this.running) return
    this.running = true
    const [began, { signal }] = [performance.now(), this.#closed]
    await this.read(() => readFunnel(this.#key(), signal), signal)
    this.#due = began + (1 + restShare) * (performance.now() - began)
    this.running = false
  }
}

const listEvery = 15_000
/** These outlast the list, so that returning to it repeats no scan. A failed read has no report. */
const listed = new SvelteMap<string, { at: number; report?: Schemas['FunnelReport'] }>()
let listDue = 0

/** Reads the funnels of the shown audiences that have a destination: one at a time, the stalest first. */
export function followFunnels(shown: () => Row[], all: Latest<Schemas['DestinationStatus'][]>) {
  const stored = $derived(all.value?.filter((d) => d.kind === 'stored') ?? [])
  const sends = (row: Row) => stored.some((d) => (d.audience ? d.audience === row.key : !row.is.scope))
  const readAt = (row: Row) => listed.get(row.key)?.at ?? -listEvery

  async function readNext(signal: AbortSignal) {
    const began = performance.now()
    const stale = shown().filter((row) => began - readAt(row) > listEvery && sends(row))
    const [row] = stale.sort((a, b) => readAt(a) - readAt(b))
    if (!row || began < listDue) return
    const report = await readFunnel(row.key, signal).catch(() => undefined)
    listDue = began + (1 + restShare) * (performance.now() - began)
    if (!signal.aborted) listed.set(row.key, { at: began, report })
  }

  onMount(() => keepAsking(200, readNext))
  return { sends, listed }
}
