// A campaign that is launched from an existing audience gets its own, which follows that original.

import { ask } from '../ask'
import type { Stored } from '../drafts'
import { live } from '../live.svelte'
import { Latest } from '../manage/request.svelte'
import { isMapping, type Mapping, plain, read } from '../rule/text'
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
}

export async function loadAudience(key: string): Promise<Loaded> {
  const stored = await loadStored(key)
  const own = definitionOf(stored.yaml)
  const followed = followedKey(own)
  return { key, stored, rule: followed ? withOriginal(own, (await loadAudience(followed)).rule) : own }
}

/** The audience that a definition follows. It stays current while the component that created it is mounted. */
export class Original {
  readonly key: string
  readonly value?: Loaded
  /** The definition with the original's rule. It is absent while that loads. */
  readonly rule?: Mapping
  readonly #latest = new Latest<Loaded>()

  constructor(definition: () => Mapping) {
    this.key = $derived(followedKey(definition()))
    this.value = $derived(this.#latest.value?.key === this.key ? this.#latest.value : undefined)
    this.rule = $derived(this.key ? this.value && withOriginal(definition(), this.value.rule) : definition())
    const version = $derived(live.row(this.key)?.version)
    $effect(() => {
      void version
      if (this.key && live.lost === undefined) void this.#latest.read(() => loadAudience(this.key))
    })
  }
}
