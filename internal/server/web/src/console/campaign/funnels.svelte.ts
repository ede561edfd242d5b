import { onMount } from 'svelte'
import type { Schemas } from '../api'
import { keepAsking } from '../ask'
import { Latest } from '../manage/request.svelte'
import { rest } from '../rest'

export type Stages = Schemas['FunnelStages']

const every = 2000
/** A funnel may scan every user, so an open page waits this many times as long as the last one took. */
const restShare = 10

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
    await this.read(() => rest('GET', `audiences/${encodeURIComponent(this.#key())}/funnel`, undefined, signal), signal)
    this.#due = began + (1 + restShare) * (performance.now() - began)
    this.running = false
  }
}
