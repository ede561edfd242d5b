<script lang="ts">
  import { onMount, untrack } from 'svelte'
  import type { Schemas } from '../api'
  import { type Channel, suggestedFields } from '../destinations/channel'
  import { fieldsOf, type Row } from '../destinations/form'
  import type { Status } from '../destinations/words'
  import { live } from '../live.svelte'
  import { readFields, textOf, withChanges } from '../manage/document'
  import { Action, debounced, Latest } from '../manage/request.svelte'
  import SelectField from '../manage/SelectField.svelte'
  import TextField from '../manage/TextField.svelte'
  import { noun, nouns, slugOf } from '../nouns'
  import { rest } from '../rest'
  import { audience, navigateWhileShown, route } from '../route.svelte'
  import { catalog } from '../rule/catalog.svelte'
  import { Draft } from '../rule/draft.svelte'
  import type { Entity } from '../rule/entities'
  import { inWords } from '../rule/findings'
  import { entityOf, fill, guess, type Placeholder, placeholders, type Recipe } from '../rule/recipes'
  import Sentence from '../rule/Sentence.svelte'
  import { plain, remove, same, set } from '../rule/text'
  import Message from './Message.svelte'
  import Reach from './Reach.svelte'
  import Rule from './Rule.svelte'

  /** Stores an audience, its entity and a destination on a channel in one apply. */
  let {
    channels,
    recipes,
    entities,
    destinations,
  }: { channels: Channel[]; recipes: Recipe[]; entities: Entity[]; destinations: Status[] } = $props()

  let rule = $state('') // a recipe's name, or an audience's key
  let draft = $state.raw(new Draft())
  let name = $state('')
  let channelName = $state(untrack(defaultChannel))
  let rows = $state<Row[]>([])
  let suggested: Row[] = []
  const review = new Latest<Schemas['ChangeResult']>()
  const launching = new Action()
  const navigate = navigateWhileShown()

  const active = $derived((live.rows ?? []).filter((row) => row.is.status === 'active'))
  const rules = $derived([
    ...recipes.map((r) => [r.name, `Recipe: ${r.name}`] as const),
    ...[...new Set([route.of || [], active.map((row) => row.key)].flat())].map(
      (key) => [key, `Audience: ${live.nameOf(key)}`] as const,
    ),
  ])
  const recipe = $derived(recipes.find((r) => r.name === rule))
  const channel = $derived(channels.find((c) => c.channel === channelName))
  const slug = $derived(slugOf(name).slice(0, 64))
  const key = $derived(recipe ? slug : rule)
  const carried = $derived(Object.keys(plain(draft.doc, ['carry']) ?? {}))
  const siteName = (p: Placeholder) => guess(p, catalog.names(p.kind))
  const declared = $derived(entities.some((e) => e.entity === draft.scope))
  const entity = $derived(
    recipe?.entity && draft.scope && !declared ? entityOf(recipe.entity, draft.text, siteName) : undefined,
  )
  const unseen = $derived(
    placeholders(draft.text).filter((p) => p.kind !== 'trait' && !p.name.endsWith('*') && !catalog.of(p.kind, p.name)),
  )
  const traits = $derived(placeholders(draft.text).filter((p) => p.kind === 'trait'))
  const unseenTraits = $derived(recipe && !draft.scope ? traits.filter((p) => !catalog.traits.has(p.name)) : [])
  const entityTraits = $derived(draft.scope ? traits : [])
  const others = $derived(destinations.filter((d) => d.channel === channelName && d.audience !== key))
  const names = (all: { name: string }[]) => all.map((one) => one.name).join(', ')
  /** Changing a stored holdout or goal would discard its results. */
  const measured = $derived(['holdout', 'goal'].some((setting) => setting in readFields(draft.stored.yaml)))
  const holdout = $derived(textOf(plain(draft.doc, ['holdout', 'percent'])))
  const goal = $derived(textOf(plain(draft.doc, ['goal', 'event'])))
  /** A new entity's missing history is harmless: its earlier keys have no owner to send to. */
  const gaps = $derived(entity ? [] : (review.value?.incomplete ?? []).filter((c) => c.admits))
  const warnings = $derived([
    ...(review.value?.findings ?? []).filter((f) => f.severity === 'warning'),
    ...gaps.map((c) => ({ message: c.problem!, remedy: c.remedy })),
    ...destinations
      .filter((d) => d.audience === key && d.mode === 'trigger')
      .map((d) => ({ message: `These people already get the message ${d.name}, and would get both` })),
  ])

  /** A channel that ignores opt-outs must be chosen deliberately. */
  function defaultChannel(): string {
    const [first, second] = channels
    return first && !second && first.consent !== 'none' ? first.channel : ''
  }

  async function choose(chosen: string) {
    rule = chosen
    rows = [] // the fields of another rule would start the wrong message
    suggested = []
    catalog.entity = undefined
    draft = new Draft()
    if (recipe) draft.text = fill(recipe.yaml, siteName)
    else await draft.load(chosen)
    name = draft.name || draft.key
  }

  onMount(() => route.of && void choose(route.of))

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

  function destinationText(): string {
    if (!slug) throw new Error('Give the campaign a name with a Latin letter or a digit.')
    return withChanges('', {}, { destination: slug, audience: key, channel: channelName, map: fieldsOf(rows, true) })
  }

  function documents(): string {
    const text = recipe ? set(set(draft.text, ['audience'], key), ['name'], name.trim()) : draft.text
    return [entity && withChanges('', {}, { ...entity }), draft.changed && text, destinationText()]
      .filter(Boolean)
      .join('\n---\n')
  }

  /** Tries the apply, and throws if it would overwrite somebody's work. */
  async function check(text: string, signal?: AbortSignal) {
    const plan = await rest<Schemas['ChangeResult']>('POST', 'definitions', { text, dryRun: true }, signal)
    for (const { kind, name, change, version } of plan.items) {
      const replaces = change === 'changed'
      if (kind === 'destination' ? change !== 'added' : kind === 'audience' && recipe && replaces) {
        throw new Error(`The ${kind} ${name} already exists. Choose another name.`)
      }
      if (replaces && version !== draft.stored.version + 1) {
        throw new Error(`The ${kind} ${name} was changed by someone else. Reload the page.`)
      }
    }
    return plan
  }

  $effect(() => {
    void [name, $state.snapshot(rows)]
    launching.error = ''
    if (draft.text && channel) return debounced(review, async (signal) => check(documents(), signal))
  })

  async function launch() {
    const text = documents()
    const page = audience(key)
    const { revision } = await check(text)
    await rest('POST', 'definitions', { text, revision, wait: true })
    navigate(page)
  }
</script>

<div class="columns">
  <div class="manage">
    <div class="card panel">
      <div class="fields">
        <SelectField label="Start from" bind:value={() => rule, choose} options={rules} required />
        <SelectField
          label="Channel"
          bind:value={channelName}
          options={channels.map((c) => [c.channel, c.channel])}
          required
        />
        {#if draft.text}<TextField label="Name" bind:value={name} />{/if}
      </div>
    </div>
    {#if draft.trouble}<p class="warning" role="status">{draft.trouble}</p>{/if}
    {#if recipe}
      <section class="card" aria-label="Definition">
        {#key draft}<Sentence {draft} />{/key}
      </section>
    {:else if draft.text}
      <Rule stored={draft.stored} noun={noun(draft.scope)} />
    {/if}
    {#if draft.text && channel}<Message {channel} {carried} bind:rows draft={destinationText} />{/if}
  </div>
  {#if draft.text && channel}
    <div class="manage">
      <section class="card panel" aria-label="Measurement">
        <div class="fields">
          <SelectField
            label="Holdout"
            hint={draft.scope
              ? `Not available for ${nouns(draft.scope)}.`
              : 'They get nothing from this audience, for comparison.'}
            bind:value={() => holdout, (n) => measure('holdout', 'percent', Number(n), { new_entries_only: true })}
            options={[...new Set(['', '5', '10', '20', '50', holdout])].map((n) => [n, n ? `${n}%` : 'None'])}
            disabled={measured || !!draft.scope}
          />
          <TextField
            label="Goal"
            hint={measured ? 'To change these, edit the audience.' : 'Optional. The event that counts as a success.'}
            bind:value={() => goal, (event) => measure('goal', 'event', event, { within: '7d' })}
            list="events"
            disabled={measured}
          />
        </div>
        <datalist id="events">
          {#each catalog.names('event') as event (event)}<option>{event}</option>{/each}
        </datalist>
      </section>
      <Reach {channel} {draft} />
      {#if entity}
        <div class="card panel">
          <p>
            Only {nouns(entity.entity)} from now on get a message, which goes to the user of their {entity.created_by} event.
            All their events need the property <code>{entity.id}</code>.
          </p>
        </div>
      {/if}
      {#if unseen.length}
        <p class="warning">
          Not received in the last hour: {names(unseen)}. Check that your site uses these names.
        </p>
      {/if}
      {#if unseenTraits.length}
        <p class="warning">Needs these traits: {names(unseenTraits)}. Check that your users have them.</p>
      {/if}
      {#if entityTraits.length}
        <p class="warning">
          Read from the {noun(draft.scope)}, not from its owner: {names(entityTraits)}. To send a trait of the owner,
          define a user attribute for it, and add a field with the formula <code>user.NAME</code>.
        </p>
      {/if}
      {#if others.length}
        <p class="warning">Already on {channelName}: {names(others)}. Check that this campaign does not repeat one.</p>
      {/if}
      {#if launching.error || review.error}
        <p class="failure" role="alert">{launching.error || review.error}</p>
      {:else}
        {#each warnings as warning, i (i)}<p class="warning">{inWords(warning)}</p>{/each}
      {/if}
      <div class="actions">
        <button class="button main" disabled={launching.busy} onclick={() => launching.run(launch)}>Launch</button>
        <a class="button" href="#/audiences">Cancel</a>
      </div>
    </div>
  {/if}
</div>
