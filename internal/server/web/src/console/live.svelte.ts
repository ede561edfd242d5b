import type { Schemas } from './api'
import { ask, reconnected } from './ask'
import { who } from './who.svelte'
import { waiting } from './words'

/**
 * An audience, whose size changes in place. There may be thousands, and a state of each
 * takes longer than all else; so whoever reads one follows the turns of all.
 */
export class Row {
  is: Listed // as it was told last, for who sorts and searches thousands
  words = '' // by which it is found
  members = 0
  moved = 0 // who entered or left lately
  #size?: Size
  #curve?: Curve

  constructor(is: Listed) {
    this.is = is
    this.be(is)
  }

  be(is: Listed) {
    this.is = is
    this.words = `${is.name.toLowerCase()}\n${is.key}`
  }

  take(size: Size) {
    this.#size = size
    this.members = size[0]
    this.moved = size[1] + size[2]
  }

  draw(curve: Curve) {
    this.#curve = curve
  }

  get #now(): this {
    void live.turn
    return this
  }

  get key() {
    return this.is.key
  }
  get name() {
    return this.#now.is.name
  }
  get about() {
    return this.#now.is.about
  }
  get status() {
    return this.#now.is.status
  }
  get version() {
    return this.#now.is.version
  }
  /** How many are in it; not known at first. */
  get size() {
    return this.#now.#size?.[0]
  }
  get entered() {
    return this.#now.#size?.[1] ?? 0
  }
  get exited() {
    return this.#now.#size?.[2] ?? 0
  }
  get curve() {
    return this.#now.#curve
  }
  /** Those that its rule names, each with its type before it. */
  get events() {
    return this.#now.is.events ?? []
  }
}

type Size = [now: number, entered: number, exited: number]

export type Curve = Schemas['Curve']

export interface Figures {
  at: number
  recent: number
  people: number
  peopleSince?: number
  events: number
  changes: number
  waiting: number
  latency?: { p50: number; p99: number }
  ready: boolean
  nodes: number
  silent: number
  unserved: number
  alarms: number
  rejected: number
  seen: number
  change?: Schemas['ChangeProgress']
  completeRevision?: number
  lacksTiming?: boolean
  lacksModels?: boolean
}

export interface Happening {
  id: number
  key: string
  at: number
  cause: string
  event?: string
  turned?: string // the condition that time alone turned
  changes: { audience: string; type: 'entered' | 'exited'; shadow?: boolean }[]
}

export interface Listed {
  key: string
  name: string
  about: string
  status: 'active' | 'shadow' | 'paused'
  version: number
  events?: string[]
  measured?: boolean // it has a holdout or a goal
  scope?: string // its entity, unless it is an audience of users
  schedule?: Schemas['ScheduleStatus']
}

const feedMax = 60
const thinnedMax = 3000 // for so long the rate of changes is shown after the last
const silenceMax = 6000 // the node says each 2 seconds that it is there

/** What the node tells while the page is open. */
class Live {
  now = $state(Date.now())
  figures = $state.raw<Figures>()
  readonly hasTiming = $derived(!this.figures?.lacksTiming) // the level allows dates and hours
  readonly hasModels = $derived(!this.figures?.lacksModels)
  behind = $state(false) // more and more events wait
  rows = $state.raw<Row[]>() // undefined until they are known
  turn = $state(0) // counts the changes of any size
  all = $state(0) // audiences there are; the largest of very many are in rows
  readonly more = $derived(this.all > (this.rows?.length ?? 0)) // than are in rows
  looks = $state.raw<number[]>([]) // when the points of the curves were taken
  day = $state.raw<{ at: number[]; events: number[] }>({ at: [], events: [] }) // events since the look before
  quiet = $state.raw<Record<string, number>>({}) // when somebody last entered what nobody has for a day
  feed = $state.raw<Happening[]>([])
  thinned = $state<{ shown: number; all: number }>() // a second
  held = $state(false)
  lost = $state<number>() // since when there is no connection
  trouble = $state<string>() // why the installation does not answer the node
  readonly #waits = waiting()
  #byKey = new Map<string, Row>()
  #unsized?: Row[] // the first rows, until their sizes are known: else they would be drawn twice, in two orders
  #source?: EventSource
  #heard = Date.now()
  #next = 0
  #changed = 0 // when somebody entered or left last

  constructor() {
    void who.look().then(() => {
      if (who.inside !== false) this.#connect()
    })
    setInterval(() => {
      this.now = Date.now()
      if (this.now - this.#heard > silenceMax) this.#lose()
      if (this.now - this.#changed > thinnedMax) this.thinned = undefined
    }, 1000)
  }

  row(key: string): Row | undefined {
    return this.rows && this.#byKey.get(key) // rows tells who asks when there are others
  }

  nameOf(key: string): string {
    return this.row(key)?.name ?? key
  }

  #connect() {
    this.#source?.close()
    const source = (this.#source = new EventSource('console/live'))
    const on = <A>(event: string, take: (body: A) => void) =>
      source.addEventListener(event, (e) => {
        this.#heard = Date.now()
        if (this.lost !== undefined) {
          this.lost = undefined
          dispatchEvent(new Event(reconnected))
        }
        take(JSON.parse((e as MessageEvent<string>).data))
      })
    on<Figures>('figures', (f) => {
      this.figures = f
      this.behind = this.#waits(f.waiting)
      this.trouble = undefined
    })
    on('beat', () => {})
    on<{ text: string }>('trouble', (t) => (this.trouble = t.text))
    on<{ all: number; listed: Listed[] }>('audiences', (a) => this.#list(a.all, a.listed))
    on<Record<string, Size>>('sizes', (sizes) => {
      for (const [key, size] of Object.entries(sizes)) this.#byKey.get(key)?.take(size)
      this.rows ??= this.#unsized
      this.turn++
    })
    on<{ at: number[]; audiences: Record<string, Curve>; day: { at: number[]; events: number[] }; quiet?: Record<string, number> }>('curves', (c) => {
      ;[this.looks, this.day, this.quiet] = [c.at ?? [], c.day, c.quiet ?? {}]
      for (const [key, curve] of Object.entries(c.audiences)) {
        const row = this.#byKey.get(key)
        row?.draw(curve)
      }
      this.turn++
    })
    on<{ shown: Omit<Happening, 'id'>[]; all: number; ms: number }>('changes', (c) => {
      this.#changed = Date.now()
      const perSecond = 1000 / c.ms
      this.thinned = c.all > c.shown.length ? { shown: c.shown.length * perSecond, all: Math.round(c.all * perSecond) } : undefined
      if (this.held) return
      const fresh = c.shown.map((h) => ({ ...h, id: this.#next++ })).reverse()
      this.feed = [...fresh, ...this.feed].slice(0, feedMax)
    })
    source.onerror = () => {
      this.#lose()
      void who.look() // who is signed in no longer is not told anything
    }
  }

  #lose() {
    this.lost ??= this.#heard
    // A browser gives up after some errors, and says nothing of a node that froze.
    if (who.inside === false) return
    if (this.#source?.readyState === EventSource.CLOSED || Date.now() - this.#heard > silenceMax) {
      this.#heard = Date.now()
      this.#connect()
    }
  }

  #list(all: number, listed: Listed[]) {
    this.all = all
    const known = this.#byKey
    this.#byKey = new Map()
    const rows = listed.map((l) => {
      const row = known.get(l.key) ?? new Row(l)
      row.be(l)
      this.#byKey.set(l.key, row)
      return row
    }).sort((a, b) => (a.words < b.words ? -1 : 1))
    if (this.rows || !rows.length) this.rows = rows
    else this.#unsized = rows
    this.turn++
  }

  /** Asks for audiences by name: of very many only the largest are in rows. */
  async find(text: string, by: string, signal?: AbortSignal): Promise<{ all: number; rows: Row[] }> {
    const found = await ask<{ all: number; listed: Listed[]; sizes: Record<string, Size> }>('console/audiences', { find: text, by }, signal)
    const rows = found.listed.map((l) => this.#byKey.get(l.key) ?? new Row(l))
    for (const row of rows) row.take(found.sizes[row.key]!)
    this.turn++
    return { all: found.all, rows }
  }
}

export const live = new Live()
