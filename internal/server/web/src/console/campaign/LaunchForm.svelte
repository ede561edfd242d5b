<script lang="ts">
  import { onMount, untrack } from 'svelte'
  import { type Channel, suggestedFields } from '../destinations/channel'
  import { fieldsOf, type Row } from '../destinations/form'
  import type { Status } from '../destinations/words'
  import { live } from '../live.svelte'
  import Dialog from '../manage/Dialog.svelte'
  import { textOf, withChanges } from '../manage/document'
  import { Action, debounced, Latest, messageOf } from '../manage/request.svelte'
  import SelectField from '../manage/SelectField.svelte'
  import TextField from '../manage/TextField.svelte'
  import { noun, nouns, slugOf } from '../nouns'
  import { rest } from '../rest'
  import { audience, navigateWhileShown, route } from '../route.svelte'
  import { catalog } from '../rule/catalog.svelte'
  import { firstChips } from '../rule/chips'
  import { Draft } from '../rule/draft.svelte'
  import type { Entity } from '../rule/entities'
  import { inWords } from '../rule/findings'
  import HistoryNote from '../rule/HistoryNote.svelte'
  import { placeholders } from '../rule/recipes'
  import { isBlank, sentence, without } from '../rule/sentence'
  import Sentence from '../rule/Sentence.svelte'
  import { type Mapping, plain, remove, same, set } from '../rule/text'
  import type { Dates } from '../timing/dates'
  import type { Hours } from '../timing/hours'
  import { localZone } from '../timing/zone'
  import Announce from './Announce.svelte'
  import Backtest from './Backtest.svelte'
  import { announced, datesOf, launchProblem, maxAgeOf, type Mode } from './dates'
  import { adviceWithOriginal } from './effective'
  import Fit from './Fit.svelte'
  import Followed from './Followed.svelte'
  import LaunchDates from './LaunchDates.svelte'
  import { withNeededCap } from './limit'
  import Message from './Message.svelte'
  import { obstacle } from './obstacle'
  import { definitionOf, loadAudience, loadStored, newFollower, Original } from './original.svelte'
  import { type Plan, planLaunch } from './plan'
  import { shortfalls } from './reach'
  import Reach from './Reach.svelte'
  import { newAttributes } from './recipient.svelte'
  import { type Cap, interrupts, overlap, people, required, startingEvents } from './schedule'
  import Schedule from './Schedule.svelte'
  import { hasEnded } from './state'
  import { audienceText, hasAddress, onlyOnce, orderId, ownRule, Site, type Template, templates } from './templates'
  import Templates from './Templates.svelte'

  /** Stores a new audience, its entity and a destination on a channel in one apply. `paused` names channels. */
  let {
    channels,
    paused,
    caps,
    entities,
    destinations,
    storedTraits,
  }: {
    channels: Channel[]
    paused: string[]
    caps: Cap[]
    entities: Entity[]
    destinations: Status[]
    storedTraits: string[]
  } = $props()

  const comparedMax = 50 // campaigns of the channel

  let rule = $state('') // a template's name, or an audience's key
  let site = $state.raw(
    untrack(() => {
      const orders = entities.find((e) => e.entity === 'order')
      return new Site(catalog.seen, storedTraits, orders).withTables({ models: catalog.models })
    }),
  )
  let draft = $state.raw(new Draft())
  let name = $state('')
  let channelName = $state(untrack(defaultChannel))
  let rows = $state<Row[]>([])
  let suggested: Row[] = []
  let repeated = $state(0)
  let asking = $state(false)
  let addedCap = $state(false)
  let mode = $state<Mode>('always')
  let dates = $state.raw<Dates>({})
  let ownCap: unknown // the cap that an announcement's has replaced
  let reached = $state<number>()
  let announcing = $state.raw<Plan>()
  const running = new Latest<{ name: string; definition: Mapping }[]>()
  const review = new Latest<Plan>()
  const launching = new Action()
  const navigate = navigateWhileShown()

  const active = $derived((live.rows ?? []).filter((row) => row.is.status === 'active'))
  const rules = $derived([
    ...templates.map((t) => [t.name, `Template: ${t.name}`] as const),
    [ownRule.name, ownRule.name] as const,
    ...[...new Set([route.of || [], active.map((row) => row.key)].flat())].map(
      (key) => [key, `Audience: ${live.nameOf(key)}`] as const,
    ),
  ])
  const template = $derived([...templates, ownRule].find((t) => t.name === rule))
  const fitted = $derived(template === ownRule ? undefined : template)
  const channel = $derived(channels.find((c) => c.channel === channelName))
  const address = $derived(channel?.address.trait ?? 'email')
  const key = $derived(slugOf(name).slice(0, 64))
  const definition = $derived((plain(draft.doc, []) ?? {}) as Mapping)
  const original = new Original(() => (mode === 'always' ? definition : { ...definition, schedule: dates }))
  const complete = $derived(!!original.rule?.when && !sentence(draft.doc).some((l) => l.parts.some(isBlank)))
  const announces = $derived(mode === 'announce')
  const datesProblem = $derived.by(() => {
    if (mode === 'always') return ''
    return live.hasTiming ? launchProblem(dates, live.now) : 'This campaign needs dates, which are not available yet.'
  })
  const datedText = $derived(mode === 'always' ? draft.text : set(draft.text, ['schedule'], dates))
  const carried = $derived(Object.keys(plain(draft.doc, ['carry']) ?? {}))
  const named = $derived(placeholders(draft.text))
  const entity = $derived(template && draft.scope === 'order' && !site.orders ? newOrders() : undefined)
  /** The template's own section explains its events and fields. */
  const given = $derived(fitted ? placeholders(audienceText(fitted.definition(site, address))) : [])
  const added = $derived(named.filter((p) => p.name && !given.some((g) => g.kind === p.kind && g.name === p.name)))
  const unseen = $derived(
    catalog.loaded && !catalog.estimated // a sample proves no absence
      ? added.filter((p) => p.kind !== 'trait' && !p.name.endsWith('*') && !catalog.of(p.kind, p.name))
      : [],
  )
  const traits = $derived(added.filter((p) => p.kind === 'trait'))
  const unseenTraits = $derived(
    template && !draft.scope ? traits.filter((p) => !catalog.traits.has(p.name) && !storedTraits.includes(p.name)) : [],
  )
  const entityTraits = $derived(draft.scope ? traits : [])
  const similar = $derived((running.value ?? []).filter((r) => overlap(original.rule ?? {}, r.definition)))
  const names = (all: { name: string }[]) => all.map((one) => one.name).join(', ')
  const holdout = $derived(textOf(plain(draft.doc, ['holdout', 'percent'])))
  const goal = $derived(textOf(plain(draft.doc, ['goal', 'event'])))
  /** A template's note says what its own conditions do for lack of history. */
  const asGiven = $derived(!!fitted && conditionCount(definition) === conditionCount(fitted.definition(site, address)))
  /** A new entity's missing history is harmless: its earlier keys have no owner to send to. */
  const incomplete = $derived(entity ? [] : (review.value?.incomplete ?? []))
  const gaps = $derived(announces ? incomplete : incomplete.filter((c) => c.admits && !asGiven))
  const current = $derived(destinations.filter((d) => !untrack(() => hasEnded(d.audience))))
  const warnings = $derived([
    ...(review.value?.findings ?? []).filter((f) => f.severity === 'warning'),
    ...(review.value?.announcements ?? []).flatMap((a) => shortfalls(a, reached ?? 0)).map((message) => ({ message })),
    ...current
      .filter((d) => sharesOriginal(d) && d.mode === 'trigger')
      .map((d) => ({ message: `These people already get the message ${d.name}, and would get both` })),
  ])

  function sharesOriginal({ audience, follows }: Status): boolean {
    return !!original.key && [audience, follows].includes(original.key)
  }

  /** A channel that ignores opt-outs must be chosen deliberately. */
  function defaultChannel(): string {
    const [first, second] = channels
    return first && !second && first.consent !== 'none' ? first.channel : ''
  }

  function conditionCount({ when }: Mapping): number {
    return [(when as Mapping | null)?.all].flat().length
  }

  /** Declares the orders of a review request, with the events that its rule reads. */
  function newOrders(): Entity {
    const { ordered } = site.events
    const events = new Set([ordered, ...named.flatMap((p) => (p.kind === 'event' && p.name ? p.name : []))])
    return { entity: 'order', id: orderId(site) ?? 'order_id', events: [...events], owned: true, created_by: ordered }
  }

  /** A template that lacks its model has no rule, so the form shows only what is missing. */
  function textOfTemplate(chosen: Template, kept: Mapping = {}): string {
    return obstacle(chosen, site) ? '' : audienceText({ ...chosen.definition(site, address), ...kept })
  }

  function refit(next: Site) {
    site = next
    draft.text = textOfTemplate(template!, { holdout: definition.holdout })
    if (announces) draft.text = set(draft.text, ['max_entries'], onlyOnce)
  }

  /** An announcement admits each person once. Another mode brings the rule's own cap back. */
  function chooseMode(chosen: Mode) {
    if (chosen === 'announce') {
      ownCap = definition.max_entries
      dates = announced(dates, Date.now())
      draft.text = set(draft.text, ['max_entries'], onlyOnce)
    } else if (announces) {
      dates = without({ ...dates }, 'announce')
      draft.text = ownCap ? set(draft.text, ['max_entries'], ownCap) : remove(draft.text, ['max_entries'])
    }
    mode = chosen
  }

  /** A template's condition on the address follows the channel. */
  function chooseChannel(chosen: string) {
    const conditions = [plain(draft.doc, ['when', 'all'])].flat()
    const at = conditions.findIndex((c) => same(c, hasAddress(address)))
    channelName = chosen
    if (fitted && at >= 0) draft.edit((text) => set(text, ['when', 'all', at, 'trait'], address))
  }

  async function choose(chosen: string, announce = false) {
    rule = chosen
    mode = 'always'
    dates = { tz: localZone() }
    rows = [] // the fields of another rule would start the wrong message
    suggested = []
    catalog.entity = undefined
    draft = new Draft()
    repeated = 0
    addedCap = false
    review.value = undefined
    name = template ? (fitted?.name ?? '') : `${announce ? 'Announcement' : 'Campaign'} for ${live.nameOf(chosen)}`
    const next = draft // the user may choose again while this one loads
    try {
      const followed = template ? {} : definitionOf((await loadStored(chosen)).yaml)
      if (next !== draft) return
      next.text = template ? textOfTemplate(template) : audienceText(newFollower(chosen, followed))
      if (followed.schedule) dates = without({ ...datesOf(followed) }, 'announce')
      if (announce || template?.announces || datesOf(followed).announce) chooseMode('announce')
    } catch (error) {
      next.trouble = messageOf(error)
    }
  }

  onMount(() => route.of && void choose(route.of, route.query.has('announce')))

  /** Sets one field of the holdout or the goal. An empty value removes the setting. */
  function measure(setting: string, field: string, value: unknown, defaults: object) {
    const others = plain(draft.doc, [setting]) ?? defaults
    draft.edit((text) => (value ? set(text, [setting], { ...others, [field]: value }) : remove(text, [setting])))
  }

  // The fields follow the name, the rule and the channel until the user edits them.
  $effect(() => {
    const next = channel ? suggestedFields(channel, name.trim(), carried) : []
    if (untrack(() => same(rows, suggested))) rows = structuredClone(next)
    suggested = next
  })

  $effect(() => {
    const campaigns = current
      .filter((d) => d.channel === channelName && d.audience && !sharesOriginal(d))
      .slice(0, comparedMax)
    const load = async ({ audience = '' }: Status) => ({
      name: live.nameOf(audience),
      definition: (await loadAudience(audience)).rule,
    })
    void running.read(() => Promise.all(campaigns.map(load)))
  })

  function destinationText(): string {
    if (!key) throw new Error('Give the campaign a name with a Latin letter or a digit.')
    const message = { channel: channelName, max_age: maxAgeOf(dates), map: fieldsOf(rows, true) }
    return withChanges('', {}, { destination: key, audience: key, ...message })
  }

  /** Returns the audience, with any `hours`, and its entity if that is new. */
  function definitions(hours?: Hours): string[] {
    let text = set(set(datedText, ['audience'], key), ['name'], name.trim())
    if (hours) text = set(text, ['enter_during'], hours)
    // A banner's many guests must not use up their one entry before they have an address.
    const conditions = required(definition.when)
    if (announces && !draft.scope && !conditions.some((c) => same(c, hasAddress(address)))) {
      text = set(text, ['when'], { all: [...conditions, hasAddress(address)] })
    }
    return entity ? [withChanges('', {}, { ...entity }), text] : [text]
  }

  function documents(hours?: Hours): string {
    if (key && key === original.key) throw new Error(`The audience ${key} already exists. Choose another name.`)
    return [...definitions(hours), ...newAttributes(rows), destinationText()].join('\n---\n')
  }

  async function check(signal?: AbortSignal): Promise<Plan> {
    const text = draft.text
    const capped = await withNeededCap(text, signal)
    if (capped !== text && draft.text === text) {
      draft.text = capped
      addedCap = true
    }
    return planLaunch(key, documents(), documents(channel?.send_during), signal)
  }

  $effect(() => {
    void [name, datedText, $state.snapshot(rows)]
    launching.error = ''
    if (complete && channel && !datesProblem) return debounced(review, check)
  })

  async function store({ text, revision }: Plan, page: string) {
    await rest('POST', 'definitions', { text, revision, wait: true })
    navigate(page)
  }

  const launch = async () => store(await check(), audience(key))

  async function launchOrAsk(on: Channel) {
    const page = audience(key)
    const plan = await check()
    if (plan.announcements?.length) announcing = plan
    else if (repeated || interrupts(original.rule ?? definition, on, caps)) asking = true
    else await store(plan, page)
  }
</script>

<div class="columns">
  <div class="manage">
    <div class="card panel">
      <div class="fields">
        <SelectField label="Start from" bind:value={() => rule, choose} options={rules} required />
        <SelectField
          label="Channel"
          bind:value={() => channelName, chooseChannel}
          options={channels.map((c) => [c.channel, c.channel])}
          required
        />
        {#if draft.text}<TextField label="Name" bind:value={name} />{/if}
      </div>
    </div>
    {#if !rule}<Templates {site} {choose} />{/if}
    {#if draft.trouble}<p class="warning" role="status">{draft.trouble}</p>{/if}
    {#if fitted}{#key fitted}<Fit template={fitted} {site} {refit} />{/key}{/if}
    <Followed {original} noun={noun(draft.scope)} />
    {#if draft.text}
      <section class="card" aria-label="Definition">
        {#key draft}<Sentence {draft} first={['event without follow-up', ...firstChips]} omit={['schedule']} />{/key}
      </section>
      <LaunchDates bind:mode={() => mode, chooseMode} bind:dates fixed={!!template?.announces} />
    {/if}
    {#if draft.text && channel}<Message {channel} {carried} bind:rows draft={() => documents()} />{/if}
  </div>
  {#if draft.text && channel}
    <div class="manage">
      <section class="card panel" aria-label="When it is sent">
        <h2>When it is sent</h2>
        {#if !complete}
          <p class="quiet">Complete the rule to see when a person gets the message.</p>
        {:else}
          <Schedule yaml={datedText} {channel} />
          {#if !channel.send_during && !original.rule?.enter_during}
            <p class={announces ? 'warning' : 'quiet'}>
              It is also sent at night, unless an administrator gives the channel sending hours.
            </p>
          {/if}
          {#if entity}
            <p class="quiet">There is no backtest, because Usher keeps track of each order only from the launch on.</p>
          {:else if !announces}
            <Backtest yaml={draft.text} scope={draft.scope} {channel} bind:repeated />
          {/if}
        {/if}
      </section>
      <section class="card panel" aria-label="Measurement">
        <div class="fields">
          <SelectField
            label="Holdout"
            hint={draft.scope
              ? `Not available for ${nouns(draft.scope)}.`
              : 'They get no message from this campaign, for comparison.'}
            bind:value={() => holdout, (n) => measure('holdout', 'percent', Number(n), { new_entries_only: true })}
            options={[...new Set(['', '5', '10', '20', '50', holdout])].map((n) => [n, n ? `${n}%` : 'None'])}
            disabled={!!draft.scope}
          />
          <TextField
            label="Goal"
            hint="Optional. The event that counts as a success."
            bind:value={() => goal, (event) => measure('goal', 'event', event, { within: '7d' })}
            list="events"
          />
        </div>
        <datalist id="events">
          {#each catalog.names('event') as event (event)}<option>{event}</option>{/each}
        </datalist>
      </section>
      {#if complete}<Reach {channel} {draft} {mode} bind:reached />{/if}
      {#if entity}
        <div class="card panel">
          <p>
            Only {nouns(entity.entity)} from now on get a message. It goes to the user of the {entity.created_by} event. Every
            event about the {noun(entity.entity)} needs the property <code>{entity.id}</code>.
          </p>
        </div>
      {/if}
      {#if entity && !orderId(site)}
        <p class="warning">
          Your {entity.created_by} events lack that property, so nobody gets the message.
          {#if fitted}Choose the Order ID under “Your site’s events”.{/if}
        </p>
      {/if}
      {#if addedCap}
        <p class="notice">
          The rule has got a frequency cap, because it reads a model, whose rows can change back and forth.
        </p>
      {/if}
      {#if unseen.length}
        <p class="warning">
          Not received lately: {names(unseen)}. Check that your site uses these names.
        </p>
      {/if}
      {#if unseenTraits.length}
        <p class="warning">Needs these traits: {names(unseenTraits)}. Check that your users have them.</p>
      {/if}
      {#if entityTraits.length}
        <p class="warning">
          These traits are read from the {noun(draft.scope)}, not from its owner: {names(entityTraits)}. To send a trait
          of the owner, define a user attribute for it, and add a field with the formula <code>user.NAME</code>.
        </p>
      {/if}
      {#if paused.includes(channelName)}
        <p class="warning">The channel {channelName} is paused. Nothing is sent until an administrator resumes it.</p>
      {/if}
      {#if original.key && (live.row(original.key)?.status ?? 'active') !== 'active'}
        <p class="warning">Nothing is sent until the audience {live.nameOf(original.key)} is active.</p>
      {/if}
      {#if hasEnded(original.key)}
        <p class="warning">The audience {live.nameOf(original.key)} has ended, so nothing is sent.</p>
      {/if}
      {#if similar.length}
        {@const start = startingEvents(original.rule ?? {}).join(' or ')}
        <p class="warning">
          Other campaigns also send on {channelName} after {start}: {names(similar)}. A person may get their messages as
          well as this one.
        </p>
      {/if}
      {#if datesProblem}
        <p class="warning" role="status">{datesProblem}</p>
      {:else if complete && (launching.error || review.error)}
        <p class="failure" role="alert">{launching.error || review.error}</p>
      {:else if complete}
        {#each warnings as warning, i (i)}<p class="warning">
            {adviceWithOriginal(inWords(warning), original.endsWith)}
          </p>{/each}
        {#each gaps as gap, i (i)}
          <div class="warning"><HistoryNote finding={{ message: gap.problem!, remedy: gap.remedy, gap }} /></div>
        {/each}
      {/if}
      <div class="actions">
        <button
          class="button main"
          disabled={launching.busy || !complete || !!datesProblem}
          onclick={() => launching.run(() => launchOrAsk(channel))}
        >
          Launch
        </button>
        <a class="button" href="#/campaigns">Cancel</a>
      </div>
    </div>
  {/if}
</div>
{#if announcing?.announcements}
  <Announce
    announcements={announcing.announcements}
    definitions={definitions()}
    reached={{ [key]: reached }}
    submit={launch}
    close={() => (announcing = undefined)}
  />
{:else if asking}
  <Dialog title="Message people repeatedly?" verb="Launch anyway" submit={launch} close={() => (asking = false)}>
    <p>
      This rule can send the message in the middle of a visit, and again soon afterwards.
      {#if repeated}In the backtest, {people(repeated)} would have had two messages within 30 minutes.{/if}
    </p>
    <p>
      To avoid that, give the rule {original.key ? '' : 'the condition “is not in a visit”, or'} a frequency cap of once a
      day.
    </p>
  </Dialog>
{/if}
