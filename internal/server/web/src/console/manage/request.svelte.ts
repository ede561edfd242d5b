import { onMount } from 'svelte'
import { keepAsking } from '../ask'
import { quoted } from '../words'

/** An error's text without the positions and excerpts of a document that a form generated. */
export function messageOf(error: unknown): string {
  return quoted((error as Error).message.replace(/^text(:\d+)*: /gm, '').replace(/\n *\d* \|.*/g, ''))
}

/** A request that the user starts. */
export class Action {
  busy = $state(false)
  error = $state('')

  /** Reports whether the work succeeded. It does nothing while earlier work runs. */
  async run(work: () => Promise<unknown>): Promise<boolean> {
    if (this.busy) return false
    this.busy = true
    this.error = ''
    try {
      await work()
      return true
    } catch (error) {
      this.error = messageOf(error)
      return false
    } finally {
      this.busy = false
    }
  }
}

/** The result of the latest of some reads. It keeps its value after a failure. */
export class Latest<T> {
  value = $state.raw<T>()
  error = $state('')
  #started = 0

  async read(load: () => Promise<T>, signal?: AbortSignal): Promise<void> {
    const turn = ++this.#started
    try {
      const value = await load()
      if (turn === this.#started) [this.value, this.error] = [value, '']
    } catch (error) {
      if (turn === this.#started && !signal?.aborted) this.error = messageOf(error)
    }
  }
}

/** A value that is read again and again while the component that created it is mounted. */
export class Polled<T> extends Latest<T> {
  readonly #load: (signal?: AbortSignal) => Promise<T>

  constructor(every: number, load: (signal?: AbortSignal) => Promise<T>) {
    super()
    this.#load = load
    onMount(() => keepAsking(every, (signal) => this.refresh(signal)))
  }

  refresh(signal?: AbortSignal): Promise<void> {
    return this.read(() => this.#load(signal), signal)
  }
}

/** Reads once the user has stopped typing. Return its result from an effect. */
export function debounced<T>(into: Latest<T>, load: (signal: AbortSignal) => Promise<T>): () => void {
  const ended = new AbortController()
  const timer = setTimeout(() => void into.read(() => load(ended.signal), ended.signal), 250)
  return () => {
    clearTimeout(timer)
    ended.abort()
  }
}
