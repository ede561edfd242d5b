<script lang="ts">
  import { untrack } from 'svelte'
  import { ask } from '../ask'
  import { listChannels } from '../destinations/channel'
  import { drafts, type Stored } from '../drafts'
  import History from '../History.svelte'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { Latest, Polled } from '../manage/request.svelte'
  import Members from '../members/Members.svelte'
  import { editor, route } from '../route.svelte'
  import { who } from '../who.svelte'
  import { count, when } from '../words'
  import AwaitHours from './AwaitHours.svelte'
  import Banner from './Banner.svelte'
  import DatesAndHours from './DatesAndHours.svelte'
  import Days from './Days.svelte'
  import Destinations from './Destinations.svelte'
  import Followed from './Followed.svelte'
  import Funnel from './Funnel.svelte'
  import { Funnels } from './funnels.svelte'
  import Meaning from './Meaning.svelte'
  import { messageDrafts } from './messages.svelte'
  import MissedStart from './MissedStart.svelte'
  import { definitionOf, Original } from './original.svelte'
  import Pause from './Pause.svelte'
  import Result from './Result.svelte'
  import Rule from './Rule.svelte'
  import Sends from './Sends.svelte'
  import { hasEnded, listDestinations, messagesByAudience, stateOf, stateOfDates } from './state'
  import StateTag from './StateTag.svelte'
  import Warnings from './Warnings.svelte'

  /** An audience as a campaign: whom it selects, and what became of them. */
  let { key }: { key: string } = $props()

  const stored = new Latest<Stored>()
  const definition = $derived(definitionOf(stored.value?.yaml ?? ''))
  const original = new Original(() => definition)
  const funnels: Funnels = new Funnels(() => (hasFunnel || row?.is.measured ? key : ''))
  const destinations = new Polled(2000, listDestinations)
  const allChannels = new Polled(10_000, listChannels)
  let trouble = $state('')
  let withHistory = $state(false)

  const messages = $derived(messagesByAudience(destinations.value).get(key))
  const channels = $derived(allChannels.value?.filter((c) => messages?.some((m) => m.channel === c.channel)) ?? [])
  const sends = $derived(destinations.value?.some((d) => d.audience === key && d.mode === 'trigger'))
  const row = $derived(live.row(key))
  const version = $derived(row?.version)
  const connected = $derived(live.lost === undefined)
  const noun = $derived(row?.is.scope ?? funnels.value?.scope ?? 'user')
  const yaml = $derived(route.query.has('yaml'))
  const shadow = $derived(row?.status === 'shadow')
  const tried = $derived(live.row(`${key}-next`)?.status === 'shadow')
  /** It is stored, but some partition has not activated it yet, as during its backfill. */
  const preparing = $derived(!stored.error && trouble.includes('no such audience'))
  const error = $derived(connected && !preparing && (stored.error || trouble))
  const dated = $derived(stateOfDates(key))
  /** Pages can read it, and it sends no message. */
  const banner = $derived(sends === false && definition.public !== false && noun === 'user' && !shadow)
  const hasFunnel = $derived(!banner || !!destinations.value?.some((d) => (d.audience ?? key) === key))
  const awaitsHours = $derived(!!original.rule?.enter_during && row?.status === 'active' && !dated && !preparing)
  const completeRevision = $derived(live.figures?.completeRevision)

  $effect(() => {
    void [version, dated, completeRevision] // the last two tell whether an announcement has missed its start
    if (connected) untrack(() => void stored.read(() => ask<Stored>('console/definition', { key })))
  })
</script>

<div class="manage head">
  <div class="heading">
    <div>
      <div class="actions">
        <h1>
          {live.nameOf(key)}{#if row && row.status !== 'active' && !messages}&nbsp;<span class="tag {row.status}">
              {row.status}
            </span>{/if}
        </h1>
        {#if messages}<StateTag of={stateOf(messages)} />{:else if dated}<StateTag of={dated} />{/if}
      </div>
      {#if stored.value}
        {@const { version, at, by } = stored.value}
        <p class="quiet">
          <code>{key}</code>, version {version}{at ? `, applied ${when(Date.parse(at), live.now)}` : ''}{by
            ? ` by ${by}`
            : ''}{messages || row?.size === undefined || row.status === 'paused'
            ? ''
            : `, ${count(row.size, 'member')}`}
        </p>
      {/if}
    </div>
    {#if stored.value}
      <div class="actions">
        <div class="tabs" role="group" aria-label="Show">
          <button aria-pressed={!yaml} onclick={() => route.set('yaml')}>Summary</button>
          <button aria-pressed={yaml} onclick={() => route.set('yaml', '')}>YAML</button>
        </div>
        {#if messages && who.editor}<Pause {messages} refresh={() => destinations.refresh()} />{/if}
        {#if banner && who.editor && !hasEnded(key)}<a class="button" href="#/launch/{key}?announce">Announce</a>{/if}
        <a class="button main" href={editor(key)} aria-keyshortcuts="e">Edit</a>
      </div>
    {/if}
  </div>
  {#if error}<p class="warning trouble" role="alert">{error}</p>{/if}
  {#if preparing && stored.value}
    <p class="notice" role="status">Usher is preparing this audience. Its members appear once past events are read.</p>
  {/if}
  {#if messages}<Meaning {messages} />{/if}
  {#if stored.value?.schedule?.missedStart}<MissedStart {key} stored={stored.value} />{/if}
  {#if drafts.has(key) || messageDrafts.get(key)?.edited.length}
    <p class="notice">You have a draft that is not applied. <a href={editor(key)}>Continue editing</a></p>
  {/if}
  {#if tried}
    <p class="notice">A change of this audience runs in shadow mode. <a href={editor(key)}>Compare them</a></p>
  {:else if shadow && !messages}
    <p class="notice">In shadow mode, destinations and pages get none of its members.</p>
  {/if}
  <Warnings {key} endsWith={original.endsWith} />
  {#if stored.value && yaml}
    <section class="card panel" aria-label="YAML"><pre>{stored.value.yaml}</pre></section>
  {:else if stored.value}
    {#if original.rule}<DatesAndHours {definition} originals={original.chain} {channels} card />{/if}
    {#if sends && !shadow}<Days {funnels} {noun} />{/if}
    <Followed {original} {noun} />
    <Rule stored={stored.value} {noun} />
  {:else if !error}
    <Loading />
  {/if}
</div>

{#if stored.value && (destinations.value || destinations.error)}
  <div class="columns" hidden={yaml}>
    <div>
      {#if banner}<Members {key} bind:trouble />{/if}
      {#if !shadow && hasFunnel}
        <div class="manage">
          <Funnel {funnels} {noun}>
            {#if awaitsHours}<AwaitHours yaml={stored.value.yaml} scope={row?.is.scope} />{/if}
          </Funnel>
        </div>
      {/if}
      {#if !messages || shadow || withHistory}
        <History {key} />
      {:else}
        <p><button class="button" onclick={() => (withHistory = true)}>Show members over time</button></p>
      {/if}
    </div>
    <div>
      {#if banner}<div class="manage"><Banner {key} /></div>{/if}
      {#each messages ?? [] as status (status.name)}
        <div class="manage"><Sends {status} yaml={stored.value.yaml} several={messages!.length > 1} /></div>
      {/each}
      {#if !shadow}
        <div class="manage">
          <Result
            {key}
            {noun}
            report={funnels.value?.lift}
            measured={row?.is.measured ?? false}
            followed={!messages && !!destinations.value?.some((d) => d.follows === key)}
            failed={!!funnels.error}
          />
          <Destinations {key} entities={noun !== 'user'} all={destinations} />
        </div>
      {/if}
      {#if !banner}<Members {key} bind:trouble />{/if}
    </div>
  </div>
{/if}

<style>
  .head {
    margin-bottom: 14px;
  }
  .tabs {
    display: flex;
    border: 1px solid var(--edge);
    border-radius: 6px;
    overflow: hidden;
  }
  .tabs button {
    height: 30px;
    border: 0;
    padding: 0 12px;
    background: var(--card);
    color: var(--ink-2);
  }
  .tabs [aria-pressed='true'] {
    background: var(--sunk);
    color: var(--ink);
    font-weight: 620;
  }
  .columns:not([hidden]),
  .columns > div {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: 14px;
    align-items: start;
  }
  @media (min-width: 900px) {
    .columns:not([hidden]) {
      grid-template-columns: minmax(0, 9fr) minmax(0, 5fr);
    }
  }
</style>
