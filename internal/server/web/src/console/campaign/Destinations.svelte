<script lang="ts">
  import { destination, pausedCampaign, presetName, states, type Status } from '../destinations/words'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { Action, Polled } from '../manage/request.svelte'
  import { listAll, rest } from '../rest'
  import { who } from '../who.svelte'

  /** The destinations of an audience. One for all audiences gets none of `entities`. */
  let { key, entities }: { key: string; entities: boolean } = $props()

  const all = new Polled(5000, (signal) => listAll<Status>('destinations', 'destinations', signal))
  const own = $derived(all.value?.filter((d) => (d.audience ? d.audience === key : !entities)))
  const action = new Action()

  async function toggle({ name, state }: Status) {
    await rest('POST', `destinations/${name}/${state === 'paused' ? 'resume' : 'pause'}`)
    await all.refresh()
  }
</script>

<section class="card panel" aria-label="Destinations">
  <div class="heading">
    <h2>Destinations</h2>
    <div class="actions">
      {#if who.editor}<a class="button small" href="#/launch/{key}">Launch a campaign</a>{/if}
      {#if who.admin}<a class="button small" href="#/destinations?new&audience={key}">Send to a destination</a>{/if}
    </div>
  </div>
  {#if all.error && live.lost === undefined}<p class="warning" role="status">{all.error}</p>{/if}
  {#if action.error}<p class="failure" role="alert">{action.error}</p>{/if}
  {#if own}
    {#each own as d (d.name)}
      <p class="heading">
        <span>
          <a href={destination(d.name)}><b>{d.name}</b></a>
          <span class="quiet">{presetName(d.to)}, {d.channel ?? d.mode ?? 'mirror'}</span>
        </span>
        <span class="actions">
          <span class="tag {states[d.state].tone}">{states[d.state].label}</span>
          {#if d.channel && who.editor && !d.restored}
            <button class="button small" disabled={action.busy} onclick={() => action.run(() => toggle(d))}>
              {d.state === 'paused' ? 'Resume' : 'Pause'}
            </button>
          {/if}
        </span>
      </p>
      {#if d.channel && d.state === 'paused'}<p class="quiet">{pausedCampaign}</p>{/if}
    {:else}
      <p class="quiet">No destination gets this audience.</p>
    {/each}
  {:else if !all.error}
    <Loading />
  {/if}
</section>
