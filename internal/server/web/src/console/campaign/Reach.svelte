<script lang="ts">
  import { type Channel, grantedCondition } from '../destinations/channel'
  import Loading from '../Loading.svelte'
  import { debounced, Latest } from '../manage/request.svelte'
  import { noun } from '../nouns'
  import { type Draft, type Forecast, parts } from '../rule/draft.svelte'
  import { without } from '../rule/sentence'
  import { type Mapping, plain } from '../rule/text'
  import { count, number } from '../words'
  import { followedKey } from './schedule'

  /** Counts whom a channel can reach, by previewing audiences that are never stored. */
  let { channel, draft }: { channel: Channel; draft: Draft } = $props()

  const counted = new Latest<Forecast | undefined>()
  const definition = $derived(plain(draft.doc, []) as Mapping)
  /** The members of an existing audience show what share of later ones can be reached. A new rule often has none. */
  const ofMembers = $derived(!draft.scope && !!followedKey(definition))

  async function reachable({ address, consent, exclude }: Channel, signal: AbortSignal) {
    const all: object[] = [{ trait: address.trait, blank: false }]
    if (consent !== 'none') all.push(await grantedCondition(consent, signal))
    if (ofMembers) all.push({ audience: 'reach--rule' })
    if (exclude) all.push({ audience: exclude, is: 'not_member' })
    return { audience: 'reach--all', when: { all }, carry: { address: { trait: address.trait, trusted_only: true } } }
  }

  // It is text, so that an edit which leaves the rule as it is starts no new count.
  const ruleText = $derived.by(() => {
    // A preview cannot join entities with their owners.
    if (draft.scope) return '[]'
    const rule = ofMembers ? { when: definition.when } : without(definition, 'name', 'holdout', 'goal', 'carry')
    return JSON.stringify([{ ...rule, audience: 'reach--rule' }])
  })

  $effect(() => {
    const chosen = channel
    const rules: object[] = JSON.parse(ruleText)
    counted.value = undefined
    return debounced(counted, async (signal) => {
      const definitions = JSON.stringify([await reachable(chosen, signal), ...rules])
      const request = { definitions, channel: chosen.channel }
      let all: Forecast | undefined
      await parts(request, signal, (forecast) => (all = forecast))
      return all
    })
  })

  /** Leaves out the people whose address is not trusted, or of no use to the vendor. */
  function size({ audiences, missing = [] }: Forecast, key: string): number {
    const { enter = 0, delayed = 0 } = audiences[key] ?? {}
    return missing.filter((m) => m.audience === key).reduce((n, m) => n - m.members, enter - delayed)
  }
</script>

<section class="card panel" aria-label="Reach">
  <h2>Reach</h2>
  {#if counted.error}
    <p class="quiet">The people could not be counted: {counted.error}</p>
  {:else if counted.value}
    {@const members = ofMembers
      ? size(counted.value, 'reach--rule')
      : (counted.value.audiences['reach--rule']?.enter ?? 0)}
    <dl class="figures">
      <div>
        <dt>
          of {ofMembers ? `the audience’s ${count(members, 'member')}` : 'all your users'} can be reached on {channel.channel}
        </dt>
        <dd class="figure">{number(size(counted.value, 'reach--all'))}</dd>
      </div>
    </dl>
    {#if members}
      <p class:warning={ofMembers}>Nothing is sent to the {count(members, 'user')} matching now.</p>
    {/if}
  {:else}
    <Loading what="Counting people" />
  {/if}
  <p class="quiet">
    {#if draft.scope}
      Each {noun(draft.scope)} that starts to match after the launch sends a message to its owner, if they can be reached.
    {:else}
      Only people who {ofMembers ? 'enter the audience' : 'start to match'} after the launch get the message.
    {/if}
    {#if channel.limit}Anybody who is at the channel's limit then is skipped.{/if}
  </p>
</section>
