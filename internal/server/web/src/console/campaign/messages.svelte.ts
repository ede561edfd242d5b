// The messages of a campaign while somebody edits them beside its rule.

import { SvelteMap } from 'svelte/reactivity'
import { type Channel, getChannel } from '../destinations/channel'
import { fieldsOf, formOf, type Row } from '../destinations/form'
import { readFields, textOf, withChanges, writeValue } from '../manage/document'
import { getResource, putResource, type Resource } from '../manage/resource'
import { secondsOf } from '../rule/waits'
import { storeNewAttributes } from './recipient.svelte'

interface Edit {
  name: string
  text: string
  version: number
}

const rowsOf = (stored: Resource) => formOf(readFields(stored.text)).map

/** Reports whether rows make the fields that are stored. Rows with a mistake make none. */
function matches(rows: Row[], stored: Resource): boolean {
  const written = (these: Row[]) => writeValue(fieldsOf(these, true) ?? '')
  try {
    return written(rows) === written(rowsOf(stored))
  } catch {
    return false
  }
}

export class MessageDraft {
  stored: Resource
  channel: Channel
  rows: Row[]
  /** What someone else has stored since the draft was begun. */
  theirs = $state.raw<Resource>()
  /** The `max_age` that the edited dates of an announcement need. */
  neededAge = $state<string>()

  constructor(stored: Resource, channel: Channel) {
    this.stored = $state.raw(stored)
    this.channel = $state.raw(channel)
    this.rows = $state(rowsOf(stored))
  }

  get changed(): boolean {
    return !matches(this.rows, this.stored) || this.#expiresEarly
  }

  /** A longer `max_age` is kept, because the end cancels the messages anyway. */
  get #expiresEarly(): boolean {
    return secondsOf(this.neededAge) > secondsOf(this.stored.spec.max_age ?? '1h')
  }

  /** Returns the destination's document. It throws if a row has a mistake. */
  text(): string {
    const { text } = this.stored
    const edited = { map: fieldsOf(this.rows, true), ...(this.#expiresEarly && { max_age: this.neededAge }) }
    return withChanges(text, { map: fieldsOf(rowsOf(this.stored), true) }, edited)
  }

  /** Takes over a newer version, or keeps it beside a draft that differs from it. */
  follow(newer: Resource) {
    if (newer.version <= this.stored.version) return
    if (matches(this.rows, this.stored) || matches(this.rows, newer)) this.reset(newer)
    else if (matches(rowsOf(this.stored), newer)) this.rebase(newer)
    else this.theirs = newer
  }

  /** Keeps the rows, as an edit of another version. */
  rebase(onto: Resource) {
    this.stored = onto
    this.theirs = undefined
  }

  reset(to = this.theirs ?? this.stored) {
    this.rebase(to)
    this.rows = rowsOf(to)
  }
}

export class MessageDrafts {
  all = $state.raw<MessageDraft[]>([])
  /** Why the node would refuse the drafts. */
  problem = $state('')

  get edited(): MessageDraft[] {
    return this.all.filter((m) => m.changed)
  }

  get applicable(): boolean {
    return !this.problem && this.edited.every((m) => !m.theirs)
  }

  /** Reads the named destinations, and drops the drafts of all others. */
  async load(names: string[]): Promise<void> {
    const read = await Promise.all(
      names.map(async (name) => {
        const stored = await getResource('destination', name)
        return { stored, channel: await getChannel(textOf(stored.spec.channel)) }
      }),
    )
    const next = read.map(({ stored, channel }) => {
      const begun = this.all.find((m) => m.stored.name === stored.name)
      if (!begun) return new MessageDraft(stored, channel)
      begun.follow(stored)
      if (JSON.stringify(channel) !== JSON.stringify(begun.channel)) begun.channel = channel
      return begun
    })
    if (next.length !== this.all.length || next.some((m, i) => m !== this.all[i])) this.all = next
  }

  /** Learns what an apply has stored, or whose change it has met. A failure is left to the next poll. */
  async #reload(): Promise<void> {
    await this.load(this.all.map((m) => m.stored.name)).catch(() => {})
  }

  /** It throws if a row has a mistake. */
  edits(): Edit[] {
    return this.edited.map((m) => ({ name: m.stored.name, text: m.text(), version: m.stored.version }))
  }

  /** Has `apply` store the edits together with the rule. It returns nothing if a row has a mistake. */
  async applyWith<T>(apply: (edits: Edit[]) => Promise<T>): Promise<T | undefined> {
    let edits: Edit[]
    try {
      edits = this.edits()
      await storeNewAttributes(this.edited.flatMap((m) => m.rows))
    } catch (error) {
      this.problem = (error as Error).message
      return undefined
    }
    const result = await apply(edits)
    await this.#reload()
    return result
  }

  /** Stores the edits without the rule. */
  async save(): Promise<void> {
    try {
      await storeNewAttributes(this.edited.flatMap((m) => m.rows))
      for (const m of this.edited) await putResource('destination', m.stored.name, m.text(), m.stored)
    } finally {
      await this.#reload()
    }
  }

  discard() {
    for (const m of this.all) m.reset()
  }
}

/** By audience. Like the draft of a rule, they are still there when the user comes back. */
export const messageDrafts = new SvelteMap<string, MessageDrafts>()
