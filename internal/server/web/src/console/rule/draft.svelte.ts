import type { QueryRequest, Schemas } from '../api'
import { ask, question, Refusal, send } from '../ask'
import type { Stored } from '../drafts'
import { inWords, isCartLimit, pathOf } from './findings'
import { scopeOf } from './settings'
import { type Path, plain, read } from './text'

/** A definition while somebody changes it: one text, which the sentence and the YAML both show. */

export interface Finding {
  severity: 'error' | 'warning' | 'note'
  line?: number
  column?: number
  /** Where line and column point in the text that was checked. */
  path?: Path
  message: string
  remedy?: string
  gap?: Schemas['HistoryCondition']
  nearest?: string
  /** Missing history would put users into the audience. */
  admits?: boolean
  /** Applying would discard imported events. */
  discards?: boolean
  /** Applying would discard the history of a condition, which has this id in the impact preview. */
  history?: string
  /** A test of the draft fails. */
  failingTest?: boolean
}

export interface Checked {
  findings: Finding[]
  changes?: 'added' | 'changed' | 'unchanged'
  /** It is set if the audience depends on a model's current rows: the period of the cap that a message needs. */
  capPeriod?: string
  triggers?: Schemas['ControlTrigger'][]
  announcements?: Schemas['ChangeResult']['announcements']
  campaignHours?: Schemas['ChangeResult']['campaignHours']
}

export type Observed = Schemas['RecordedObserved']

export type Forecast = Schemas['RecordedForecast']

/** What the draft would have done over a time that has passed, beside the definition in force. */
export type Hindsight = Schemas['RecordedHindsight'] & Pick<Forecast, 'done' | 'of'>

export interface Applied {
  audience: string
  version: number
  inForce: boolean
}

const rest = 200 // ms without a key before the node is asked
const again = 2000 // ms until it is asked again where it did not answer

export class Draft {
  text = $state('')
  stored = $state.raw<Stored>({ yaml: '', version: 0 })
  checked = $state.raw<Checked>()
  #preview = $state.raw<{ text: string; version: number; forecast: Forecast }>()
  past = $state.raw<Hindsight>()
  theirs = $state.raw<Stored | null>() // what somebody else made of it meanwhile; null: deleted
  trouble = $state('')
  readonly doc = $derived(read(this.text))
  readonly kind = $derived(['attribute', 'entity', 'cap'].find((kind) => plain(this.doc, [kind]) !== undefined) ?? 'audience')
  readonly isAttribute = $derived(this.kind === 'attribute')
  readonly key = $derived((this.kind === 'audience' ? '' : `${this.kind}:`) + String(plain(this.doc, [this.kind]) ?? ''))
  /** The name of its entity. It is empty for users. */
  readonly scope = $derived(scopeOf(this.doc))
  readonly name = $derived(String(plain(this.doc, ['name']) ?? ''))
  readonly changed = $derived(this.text !== this.stored.yaml)
  /** The impact preview. It exists only while the draft and the stored version are those that it was computed for. */
  readonly forecast = $derived(this.changed && this.#preview?.text === this.text && this.#preview.version === this.stored.version ? this.#preview.forecast : undefined)
  readonly counted = $derived(this.forecast !== undefined && !this.forecast.rough && this.forecast.done === this.forecast.of)
  readonly discarding = $derived(this.checked?.findings.filter((f) => f.discards) ?? [])
  readonly failingTests = $derived(this.checked?.findings.filter((f) => f.failingTest) ?? [])
  #before: string[] = []

  async load(key: string): Promise<void> {
    try {
      this.stored = await ask<Stored>('console/definition', { key })
      this.text = this.stored.yaml
    } catch (error) {
      this.trouble = (error as Error).message
    }
  }

  /** Takes over what somebody else made of the audience, or shows it beside a draft; tells whether there is something. */
  async follow(key: string, signal: AbortSignal): Promise<boolean> {
    let now: Stored | null = null
    try {
      now = await ask<Stored>('console/definition', { key }, signal)
    } catch (error) {
      if (!(error instanceof Refusal && error.status === 404) || this.stored.version === 0) return false
    }
    if (signal.aborted || (now?.version === this.stored.version && now.yaml === this.stored.yaml)) return false
    if (now && !this.changed) [this.text, this.stored, this.theirs, this.trouble] = [now.yaml, now, undefined, '']
    else this.theirs = now
    return true
  }

  /** Changes the text; undo brings back what it was. */
  edit(change: (text: string) => string) {
    const next = change(this.text)
    if (next === this.text) return
    this.#before.push(this.text)
    this.text = next
  }

  undo() {
    this.text = this.#before.pop() ?? this.text
  }

  /** Has the node judge the text, and count whom it would let in and put out. */
  judge(): () => void {
    const [text, version] = [this.text, this.stored.version]
    const ended = new AbortController()
    const timer = setTimeout(() => void this.#judge(text, version, ended.signal), rest)
    return () => {
      ended.abort()
      clearTimeout(timer)
    }
  }

  async #judge(text: string, version: number, signal: AbortSignal) {
    if (this.doc.errors.length === 0 && plain(this.doc, [this.isAttribute ? 'value' : this.kind === 'cap' ? 'audiences' : 'when']) === null) {
      this.checked = { findings: [] } // nothing is said yet, and so nothing wrong
      return
    }
    try {
      const checked = await send<Checked>('console/check', text, signal)
      signal.throwIfAborted()
      this.checked = { ...checked, findings: checked.findings.filter(inWords).map((f) => ({ ...f, path: pathOf(text, f) })).filter((f) => !isCartLimit(text, f)) }
      this.#preview = this.past = undefined
      if (this.changed && checked.changes && (this.kind === 'audience' || checked.findings.some((f) => f.history))) await parts({ definitions: text }, signal, (forecast) => signal.aborted || (this.#preview = { text, version, forecast }))
      this.trouble = ''
    } catch (error) {
      if (signal.aborted) return
      this.trouble = (error as Error).message
      if (!(error instanceof Refusal && error.status < 500)) setTimeout(() => signal.aborted || void this.#judge(text, version, signal), again)
    }
  }

  /** Asks what the draft would have done over the last so many milliseconds. */
  lookBack(definitions: string, until: number, span: number): () => void {
    const ended = new AbortController()
    void this.#look(definitions, until, span, ended.signal).catch((error: Error) => {
      if (!ended.signal.aborted) this.trouble = error.message
    })
    return () => ended.abort()
  }

  async #look(definitions: string, until: number, span: number, signal: AbortSignal) {
    this.past = undefined
    let all: Hindsight | undefined
    let since = until - span
    for (let partition = 0; !all || partition < all.of; partition++) {
      const { done, of, past } = await question('preview', { definitions, partition, since, until }, signal)
      if (!past) throw new Error('The node returned no backtest.')
      if (!all && past.begins > since + span / 10 && past.begins < until - 1000) {
        since = past.begins // a young log: the curves are of the time that it has
        partition--
        span = Infinity
        continue
      }
      signal.throwIfAborted()
      const part = { ...past, done, of }
      all = all ? joined(all, part) : part
      this.past = all
    }
  }

  /** Applies a text with any edits of its messages, and returns nothing if somebody else was faster. */
  async apply(text = this.text, version = this.stored.version, messages?: object[]): Promise<Applied | undefined> {
    return this.#change('apply', { text, version, messages })
  }

  /** Deletes the stored definition with this key, which the draft's text may no longer have. */
  async delete(key: string): Promise<Applied | undefined> {
    return this.#change('delete', { audience: key, version: this.stored.version })
  }

  async #change(what: string, body: unknown): Promise<Applied | undefined> {
    this.trouble = ''
    try {
      return await send<Applied>('console/change/' + what, body)
    } catch (error) {
      if (error instanceof Refusal && error.status === 409) this.theirs = (error.answer as { theirs: Stored | null }).theirs
      else this.trouble = (error as Error).message
      return undefined
    }
  }
}

/** Asks of one partition after the other. Each has a fair share of all people, so there is an estimate after the first. */
export async function parts(body: QueryRequest<'preview'>, signal: AbortSignal, tell: (so: Forecast) => void): Promise<void> {
  const of = (partition: number, estimate = false) => question('preview', { ...body, partition, estimate }, signal)
  const first = await of(0, true)
  tell(first)
  let all = first.rough ? await of(0) : first
  for (let partition = 1; partition <= all.of; partition++) {
    tell(all)
    if (partition < all.of) all = together(all, await of(partition))
  }
}

const peopleMax = 20

function together(a: Forecast, b: Forecast): Forecast {
  const audiences = { ...a.audiences }
  for (const [key, m] of Object.entries(b.audiences)) {
    const sum = audiences[key] ?? { members: 0, enter: 0, leave: 0 }
    audiences[key] = { members: sum.members + m.members, enter: sum.enter + m.enter, leave: sum.leave + m.leave, delayed: (sum.delayed ?? 0) + (m.delayed ?? 0), return: (sum.return ?? 0) + (m.return ?? 0) }
  }
  const discards = { ...a.discards }
  for (const [id, d] of Object.entries(b.discards ?? {})) {
    discards[id] = { users: (discards[id]?.users ?? 0) + d.users, waits: (discards[id]?.waits ?? 0) + (d.waits ?? 0) }
  }
  return { unloaded: a.unloaded, at: b.at, done: a.done + b.done, of: a.of, audiences, discards, conditions: a.conditions.map((n, i) => n + b.conditions[i]!), people: [...a.people, ...b.people].slice(0, peopleMax), missing: [...(a.missing ?? []), ...(b.missing ?? [])], recipients: [...(a.recipients ?? []), ...(b.recipients ?? [])], spread: [...(a.spread ?? []), ...(b.spread ?? [])] }
}

function joined(a: Hindsight, b: Hindsight): Hindsight {
  const sum = (x: number[], y: number[]) => x.map((n, i) => n + (y[i] ?? 0))
  const pair = (x: Hindsight['people'], y: Hindsight['people']) => ({ with: x.with + y.with, without: x.without + y.without })
  return {
    done: a.done + b.done,
    of: a.of,
    at: a.at,
    with: sum(a.with, b.with),
    without: sum(a.without, b.without),
    entered: a.entered + b.entered,
    leftOut: a.leftOut + b.leftOut,
    people: pair(a.people, b.people),
    changes: pair(a.changes, b.changes),
    new: [...a.new, ...b.new].sort((x, y) => y.at - x.at).slice(0, peopleMax),
    begins: Math.max(a.begins, b.begins),
    unknown: [...new Map([...(a.unknown ?? []), ...(b.unknown ?? [])].map((u) => [u.condition + u.reason, u])).values()],
  }
}
