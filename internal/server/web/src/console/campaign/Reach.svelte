<script lang="ts">
  import { type Channel, grantedCondition } from '../destinations/channel'
  import Loading from '../Loading.svelte'
  import { debounced, Latest } from '../manage/request.svelte'
  import { noun } from '../nouns'
  import type { Draft, Forecast } from '../rule/draft.svelte'
  import { without } from '../rule/sentence'
  import { type Mapping, plain } from '../rule/text'
  import { zoneText } from '../timing/zone'
  import { count, number } from '../words'
  import type { Mode } from './dates'
  import { entering, previews, recipientsOf, sum } from './reach'
  import { followedKey } from './schedule'

  interface Props {
    channel: Channel
    draft: Draft
    mode: Mode
    /** Receives the number of an announcement's recipients. */
    reached?: number
  }

  /** Counts whom a channel can reach, by previewing audiences that are never stored. */
  let { channel, draft, mode, reached = $bindable() }: Props = $props()

  const counted = new Latest<Forecast[]>()
  const announces = $derived(mode === 'announce')
  const period = $derived(mode === 'dated' ? 'between the dates' : 'after the launch')
  const definition = $derived(plain(draft.doc, []) as Mapping)
  /** The members of an existing audience show what share of later ones can be reached. A new rule often has none. */
  const ofMembers = $derived(!draft.scope && (announces || !!followedKey(definition)))
  const recipients = $derived(counted.value && recipientsOf(counted.value, 'reach--all'))
  const percent = new Intl.NumberFormat('en', { style: 'percent', maximumSignificantDigits: 2 })

  async function reachable({ address, consent, exclude }: Channel, signal: AbortSignal) {
    const all: object[] = [{ trait: address.trait, blank: false }]
    if (consent !== 'none') all.push(await grantedCondition(consent, signal))
    if (ofMembers) all.push({ audience: 'reach--rule' })
    if (exclude) all.push({ audience: exclude, is: 'not_member' })
    const carry = { address: { trait: address.trait, trusted_only: true } }
    return { audience: 'reach--all', when: { all }, carry, enter_during: definition.enter_during }
  }

  // It is text, so that an edit which leaves the rule as it is starts no new count.
  const ruleText = $derived.by(() => {
    // A preview cannot join entities with their owners.
    if (draft.scope) return '[]'
    const rule = ofMembers ? { when: definition.when } : without(definition, 'name', 'holdout', 'goal', 'carry')
    return JSON.stringify([{ ...rule, audience: 'reach--rule' }])
  })

  const hoursText = $derived(JSON.stringify(definition.enter_during))

  $effect(() => {
    const chosen = channel
    const rules: object[] = JSON.parse(ruleText)
    void [ofMembers, hoursText]
    counted.value = undefined
    return debounced(counted, async (signal) => {
      const definitions = JSON.stringify([await reachable(chosen, signal), ...rules])
      return previews(definitions, chosen.channel, signal)
    })
  })

  $effect(() => {
    reached = announces && ofMembers ? recipients?.people : undefined
  })

  /** Names those who were counted. The recipients include people who still wait for a start or for `hold_for`. */
  function whole(members: number, reachable: number): string {
    if (!ofMembers) return 'all your users'
    const someWait = members < reachable || counted.value?.some((part) => part.audiences['reach--rule']?.delayed)
    return announces || someWait ? 'those who match today' : `the audience’s ${count(members, 'member')}`
  }
</script>

<section class="card panel" aria-label="Reach">
  <h2>Reach</h2>
  {#if counted.error}
    <p class="quiet">The people could not be counted: {counted.error}</p>
  {:else if counted.value && recipients}
    {@const members = ofMembers
      ? entering(counted.value, 'reach--rule')
      : sum(counted.value, (part) => part.audiences['reach--rule']?.enter)}
    <dl class="figures">
      <div>
        <dt>
          of {whole(members, recipients.people)} can be reached on {channel.channel}
        </dt>
        <dd class="figure">{number(recipients.people)}</dd>
      </div>
    </dl>
    {#if recipients.zone && recipients.people}
      {@const { people, withoutZone, zone } = recipients}
      <p>
        {#if withoutZone}
          The time zone of {percent.format(withoutZone / people)} of them ({number(withoutZone)}) is unknown. For them,
          Usher uses {zoneText(zone)}.
        {:else}
          All of them have a time zone. For anybody without one, Usher uses {zoneText(zone)}.
        {/if}
      </p>
    {/if}
    {#if members && !announces}
      <p class:warning={ofMembers}>Nothing is sent to the {count(members, 'user')} matching now.</p>
    {/if}
  {:else}
    <Loading what="Counting people" />
  {/if}
  <p class="quiet">
    {#if announces}
      Each {noun(draft.scope)} that matches between the start and the end causes at most one message.
    {:else if draft.scope}
      Each {noun(draft.scope)} that starts to match {period} sends a message to its owner, if they can be reached.
    {:else}
      Only people who {ofMembers ? 'enter the audience' : 'start to match'} {period} get the message.
    {/if}
    {#if channel.limit}Anybody who has already reached the channel's message limit is skipped.{/if}
  </p>
</section>
