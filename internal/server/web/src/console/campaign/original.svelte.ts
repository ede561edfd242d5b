// A campaign that is launched from an existing audience gets its own, which follows that original.

import { ask } from '../ask'
import type { Stored } from '../drafts'
import { live } from '../live.svelte'
import { Latest } from '../manage/request.svelte'
import { isMapping, type Mapping, plain, read } from '../rule/text'
import { effectiveDates } from './effective'
import { followedKey, withOriginal } from './schedule'

export function definitionOf(yaml: string): Mapping {
  const definition = plain(read(yaml), [])
  return isMapping(definition) ? definition : {}
}

export const loadStored = (key: string): Promise<Stored> => ask<Stored>('console/definition', { key })

/** Returns the audience of a new campaign that follows a stored one. */
export function newFollower(key: string, { scope, everyone, carry, goal }: Mapping): Mapping {
  return { audience: 'campaign--draft', scope, everyone, follow: true, when: { audience: key }, carry, goal }
}

interface Loaded {
  key: string
  stored: Stored
  /** It includes the rules of the audiences that this one follows. */
  rule: Mapping
  /** Its definition, and then those of the audiences that it follows. */
  chain: Mapping[]
}

export async function loadAudience(key: string): Promise<Loaded> {
  const stored = await loadStored(key)
  const own = definitionOf(stored.yaml)
  const followed = followedKey(own)
  if (!followed) return { key, stored, rule: own, chain: [own] }
  const original = await loadAudience(followed)
  return { key, stored, rule: withOriginal(own, original.rule), chain: [own, ...original.chain] }
}

/** The audience that a definition follows. It stays current while the component that created it is mounted. */
export class Original {
  readonly key: string
  readonly value?: Loaded
  /** The definition with the original's rule. It is absent while that loads. */
  readonly rule?: Mapping
  /** The definitions of the original and of those that it follows. */
  readonly chain: Mapping[]
  /** The name of the one among them with which the follower ends. */
  readonly endsWith?: string
  readonly #latest = new Latest<Loaded>()

  constructor(definition: () => Mapping) {
    this.key = $derived(followedKey(definition()))
    this.value = $derived(this.#latest.value?.key === this.key ? this.#latest.value : undefined)
    this.rule = $derived(this.key ? this.value && withOriginal(definition(), this.value.rule) : definition())
    this.chain = $derived(this.value?.chain ?? [])
    const { endsWith } = $derived(effectiveDates(definition(), this.chain))
    this.endsWith = $derived(endsWith && live.nameOf(endsWith))
    const keys = $derived([this.key, ...this.chain.slice(1).map((d) => String(d.audience))])
    const versions = $derived(keys.map((key) => live.row(key)?.version).join())
    $effect(() => {
      void versions
      if (this.key && live.lost === undefined) void this.#latest.read(() => loadAudience(this.key))
    })
  }
}
