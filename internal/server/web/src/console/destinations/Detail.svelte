<script lang="ts">
  import type { Schemas } from '../api'
  import Meaning from '../campaign/Meaning.svelte'
  import Pause from '../campaign/Pause.svelte'
  import { stateOfDestination } from '../campaign/state'
  import { live } from '../live.svelte'
  import Definition from '../manage/Definition.svelte'
  import DeleteResource from '../manage/DeleteResource.svelte'
  import Dialog from '../manage/Dialog.svelte'
  import NeedsAdmin from '../manage/NeedsAdmin.svelte'
  import { Action } from '../manage/request.svelte'
  import { rest } from '../rest'
  import { audience } from '../route.svelte'
  import { who } from '../who.svelte'
  import { count, number, quoted, sentence, span, when } from '../words'
  import Activity from './Activity.svelte'
  import Test from './Test.svelte'
  import { destination, presetName, skipReason, type Status } from './words'

  /** One destination's progress, and what can be done about it. */
  let { status, refresh }: { status: Status; refresh: () => Promise<void> } = $props()

  const restoredAdvice =
    'A restore paused it, because its entries may have been sent or cancelled since the backup. Select Skip pending to drop them, or Resume to send them.'

  const action = new Action()
  let testing = $state(false)
  let asking = $state<'resume' | 'skip' | 'discard'>()
  let redriven = $state.raw<Schemas['DestinationRedriven']>()

  const name = $derived(status.name)
  const manages = $derived(status.channel ? who.editor : who.admin)
  const shown = $derived(stateOfDestination(status))
  const mayHaveWaiting = $derived(!!status.waiting || status.waitingUnknown)
  const skips = $derived(Object.entries(status.skipped ?? {}).sort((a, b) => b[1] - a[1]))
  const sum = (counts = {} as Record<string, number>) => Object.values(counts).reduce((a, b) => a + b, 0)

  const run = (verb: 'pause' | 'resume' | 'redrive') =>
    action.run(async () => {
      redriven = undefined
      const result = await rest<Schemas['DestinationRedriven']>('POST', `destinations/${name}/${verb}`)
      if (verb === 'redrive') redriven = result
      await refresh()
    })

  const close = () => (asking = undefined)

  async function submit() {
    redriven = undefined
    await rest('POST', `destinations/${name}/${asking}`)
    close()
    await refresh()
  }
</script>

<div class="heading">
  <div>
    <h1>{name} <span class="tag {shown.tone}" data-testid="state">{shown.label}</span></h1>
    <p class="quiet">
      Sends {status.mode === 'trigger' ? 'new entries' : 'entries and exits'} of
      {#if status.audience}<a href={audience(status.audience)}>{live.nameOf(status.audience)}</a>{:else}all audiences{/if}
      to: {presetName(status.to)}{#if status.channel}, on the channel <a href="#/channels/{status.channel}">
          {status.channel}
        </a>{/if}
    </p>
  </div>
  {#if manages}
    <div class="actions">
      <button class="button main" onclick={() => (testing = true)}>Send a test</button>
      {#if status.channel}
        <Pause messages={[status]} {refresh} />
      {:else}
        {#if status.state !== 'running' && status.state !== 'stopped'}
          <button
            class="button"
            disabled={action.busy}
            onclick={() => (status.restored ? (asking = 'resume') : run('resume'))}
          >
            Resume
          </button>
        {/if}
        {#if status.state === 'paused' && status.mode === 'trigger'}
          <button class="button" onclick={() => (asking = 'skip')}>Skip pending</button>
        {/if}
        {#if status.state !== 'paused'}
          <button class="button" disabled={action.busy} onclick={() => run('pause')}>Pause</button>
        {/if}
      {/if}
      {#if status.to !== 'workers'}<a class="button" href="{destination(name)}?edit">Edit</a>{/if}
      <DeleteResource kind="destination" {name} back="#/destinations">
        This drops its {count(status.pending, 'pending transition')}, {count(status.deadLetters, 'dead letter')} and delivery
        history. Users stay in the other tool. The funnel and the lift report then no longer count its deliveries. To stop
        sending but keep those results, select Pause instead.
        {#if mayHaveWaiting}Messages that wait for the sending hours are dropped too.{/if}
      </DeleteResource>
    </div>
  {/if}
</div>
{#if asking === 'resume'}
  <Dialog title="Send what is pending?" verb="Resume" danger {submit} {close}>
    <p>
      The restore brought back {count(status.pending, 'pending transition')}. Their users may have had the message, or
      left, since the backup.
    </p>
  </Dialog>
{:else if asking === 'skip'}
  <Dialog title="Skip the entries up to now?" verb="Skip and resume" danger {submit} {close}>
    <p>
      This drops {count(status.pending, 'pending transition')}. Later entries are sent.
    </p>
  </Dialog>
{:else if asking === 'discard'}
  <Dialog title="Discard {count(status.deadLetters, 'dead letter')}?" verb="Discard" danger {submit} {close}>
    <p>No redrive can send them afterwards.</p>
  </Dialog>
{/if}
{#if !status.channel}<NeedsAdmin to="test, pause or change a destination" />{/if}
{#if status.to === 'workers'}
  <p class="quiet">
    Workers request its transitions on <code>usher.lookup.work.{name}.next</code>. Change it with
    <code>usher apply</code>.
  </p>
{/if}
{#if action.error}<p class="failure" role="alert">{action.error}</p>{/if}
{#if status.channel}
  <Meaning messages={[status]} />
  {#if status.problem && status.state !== 'paused'}<p class="warning">{sentence(status.problem)}</p>{/if}
{:else if shown.meaning || status.problem}<p class="warning">
    {shown.meaning}
    {status.restored && status.mode === 'trigger' ? restoredAdvice : sentence(status.problem)}
  </p>{/if}
<section class="card panel" aria-label="Progress">
  <dl class="figures">
    <div>
      <dt>delivered</dt>
      <dd class="figure" data-testid="delivered">{number(status.delivered)}</dd>
    </div>
    <div>
      <dt>pending</dt>
      <dd class="figure">{status.noConsumer ? 'Unknown' : number(status.pending)}</dd>
    </div>
    {#if mayHaveWaiting}
      <div>
        <dt>waiting for the sending hours</dt>
        <dd class="figure" data-testid="awaiting-hours">{status.waiting ? number(status.waiting) : 'Unknown'}</dd>
      </div>
    {/if}
    <div>
      <dt>lag</dt>
      <dd class="figure">{status.noConsumer ? 'Unknown' : span(status.lagSeconds * 1000)}</dd>
    </div>
    {#if status.workers}
      <div>
        <dt>workers waiting</dt>
        <dd class="figure" data-testid="waiting">{number(status.workers.waiting)}</dd>
      </div>
      <div>
        <dt>workers busy</dt>
        <dd class="figure" data-testid="busy">{number(status.workers.busy)}</dd>
      </div>
    {/if}
    <div>
      <dt>skipped</dt>
      <dd class="figure">{number(sum(status.skipped))}</dd>
    </div>
    <div>
      <dt>failed requests</dt>
      <dd class="figure">{number(status.failures)}</dd>
    </div>
    <div>
      <dt>throttled requests</dt>
      <dd class="figure">{number(status.throttled)}</dd>
    </div>
    {#if status.gaps}<div>
        <dt>gaps</dt>
        <dd class="figure">{number(status.gaps)}</dd>
      </div>{/if}
  </dl>
  <p class="quiet">
    The totals are stored every 5 seconds, so a node’s crash can lose the latest counts. The chart can show more: it is
    stored more often, and includes redrives.
  </p>
</section>
<Activity {name}>
  <div class="columns">
    <div class="manage">
      <section class="card panel" aria-label="Errors">
        <div class="heading">
          <h2>{count(status.deadLetters, 'dead letter')}</h2>
          {#if who.admin}
            <div class="actions">
              <button class="button" disabled={action.busy || !status.deadLetters} onclick={() => run('redrive')}>
                Redrive
              </button>
              <button class="button" disabled={action.busy || !status.deadLetters} onclick={() => (asking = 'discard')}>
                Discard
              </button>
            </div>
          {/if}
        </div>
        <p class="quiet">
          A dead letter is a transition that failed for good. A redrive makes one more attempt at each, and is not part
          of the counts above. The dead letter of an erased user still counts here, but is never sent.
        </p>
        {#if redriven}
          <p class={redriven.failed || redriven.untried ? 'warning' : 'notice'} role="status">
            {number(redriven.sent)} sent, {number(sum(redriven.skipped))} skipped, {number(redriven.failed)} failed again{redriven.untried
              ? `, ${number(redriven.untried)} left${redriven.running ? `, of which workers are still handling ${number(redriven.running)}` : ': redrive again'}`
              : ''}. {sentence(redriven.lastError)}
            {#if redriven.deferred}Waiting for the sending hours: {number(redriven.deferred)}.{/if}
          </p>
        {/if}
        {#if status.lastError && status.lastErrorAt}
          <p><b>Last error, {when(Date.parse(status.lastErrorAt), live.now)}:</b> {quoted(status.lastError)}</p>
        {/if}
      </section>
      <section class="card panel" aria-label="Skips">
        <h2>Skips</h2>
        {#each skips as [reason, n] (reason)}
          <p class="heading">
            <span>{skipReason(reason, live.row(status.audience ?? '')?.is.scope)}</span><b>{number(n)}</b>
          </p>
        {:else}
          <p class="quiet">Nothing was skipped.</p>
        {/each}
      </section>
    </div>
    <Definition kind="destination" {name} />
  </div>
</Activity>
{#if testing}<Test {status} close={() => (testing = false)} />{/if}
