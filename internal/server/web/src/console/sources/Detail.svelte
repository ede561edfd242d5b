<script lang="ts">
  import { live } from '../live.svelte'
  import Definition from '../manage/Definition.svelte'
  import DeleteResource from '../manage/DeleteResource.svelte'
  import NeedsAdmin from '../manage/NeedsAdmin.svelte'
  import { Action } from '../manage/request.svelte'
  import { rest } from '../rest'
  import { due } from '../timing/due'
  import { who } from '../who.svelte'
  import { number, quoted, roughly, sentence, span, when } from '../words'
  import Accept from './Accept.svelte'
  import Model from './Model.svelte'
  import { schedule, silences, source, states, type Status } from './words'

  /** One sync's last run, and what an administrator can do about it. */
  let { status, refresh }: { status: Status; refresh: () => Promise<void> } = $props()

  const action = new Action()

  const name = $derived(status.name)
  const run = $derived(status.lastRun)
  const warning = $derived(sentence(run?.warning?.replace('in --columns or columns', 'under Edit')))
  /** The buttons replace the command that accepts a model's held run. */
  const failure = $derived(quoted(run?.error?.replace(/; if the source is right, run `usher .*/s, '.') ?? ''))
  const underWay = $derived(status.state === 'queued' || status.state === 'running')

  async function start(options: object) {
    await rest('POST', `syncs/${name}/run`, options)
    await refresh()
  }
</script>

<div class="heading">
  <div>
    <h1>
      {name} <span class="tag {states[status.state].tone}" data-testid="state">{states[status.state].label}</span>
    </h1>
    <p class="quiet">
      {status.source}. {schedule(status.every)}{status.nextRun
        ? `, next at ${due(Date.parse(status.nextRun), live.now)}`
        : ''}.
      {status.lastSuccess
        ? `Last success ${roughly(live.now - Date.parse(status.lastSuccess))} ago.`
        : 'No successful run yet.'}
    </p>
  </div>
  {#if who.admin}
    <div class="actions">
      <button class="button main" disabled={action.busy || underWay} onclick={() => action.run(() => start({}))}>
        Run now
      </button>
      <a class="button" href="{source(name)}?edit">Edit</a>
      <DeleteResource kind="sync" {name} back="#/sources">
        {#if status.model}
          It no longer runs, and the model keeps its rows. The source of a model that a rule reads cannot be deleted.
        {:else}
          It no longer runs. Users keep the traits that it has set. If you create it again, its first run overwrites
          newer values, such as opt-outs.
        {/if}
      </DeleteResource>
    </div>
  {/if}
</div>
<NeedsAdmin to="run or change a source" />
{#if action.error}<p class="failure" role="alert">{action.error}</p>{/if}
<div class="columns">
  <section class="card panel" aria-label="Last run">
    <h2>Last run</h2>
    {#if run}
      <p class="quiet">
        Started {when(Date.parse(run.started), live.now)} on {run.node}; {run.mode}; took {span(run.seconds * 1000)}.
      </p>
      {#if failure}<p class="failure">{failure}</p>{/if}
      {#if run.silent && !run.error}<p>
          Campaigns send no message for this run’s changes: {silences[run.silent]}.
        </p>{/if}
      {#if warning}<p class="warning">{warning}</p>{/if}
      {#if run.bad && who.admin}
        <p class="quiet">Select Edit and then Preview to see which of the first rows are bad, and why.</p>
      {/if}
      {#if run.code === 'source_changed' && who.admin}
        <Accept {status} {start} />
      {/if}
      <dl class="figures">
        <div>
          <dt>rows read</dt>
          <dd class="figure">{number(run.rows)}</dd>
        </div>
        <div>
          <dt>updated</dt>
          <dd class="figure" data-testid="updated">{number(run.updated)}</dd>
        </div>
        <div>
          <dt>unchanged</dt>
          <dd class="figure">{number(run.unchanged)}</dd>
        </div>
        <div>
          <dt>removed</dt>
          <dd class="figure">{number(run.removed)}</dd>
        </div>
        <div>
          <dt>bad rows</dt>
          <dd class="figure">{number(run.bad)}</dd>
        </div>
      </dl>
    {:else}
      <p class="quiet">It has not run yet.</p>
    {/if}
  </section>
  <Definition kind="sync" {name} />
</div>
{#if status.model}<Model {status} />{/if}
