<script lang="ts">
  import type { Report } from '../lift/report'
  import Loading from '../Loading.svelte'
  import { editor } from '../route.svelte'

  /** The conclusion of the lift report. `failed` says that it could not be read, and `followed` that campaigns follow the audience. */
  let {
    key,
    noun,
    report,
    measured,
    failed,
    followed,
  }: { key: string; noun: string; report?: Report; measured: boolean; failed: boolean; followed: boolean } = $props()
</script>

<section class="card panel" aria-label="Lift">
  <div class="heading">
    <h2>Lift</h2>
    {#if measured || report}<a class="button small" href="#/lift/{encodeURIComponent(key)}">Lift report</a>{/if}
  </div>
  {#if report}
    <p>{report.summary}</p>
  {:else if !measured && followed}
    <p class="quiet">Each campaign from this audience has its own holdout, goal and results.</p>
  {:else if !measured && noun !== 'user'}
    <p class="quiet">To count this campaign's conversions, <a href={editor(key)}>add a goal</a>.</p>
  {:else if !measured}
    <p class="quiet">To measure what this campaign causes, <a href={editor(key)}>add a holdout and a goal</a>.</p>
  {:else if failed}
    <p class="quiet">The result comes from the funnel, which is unavailable.</p>
  {:else}
    <Loading />
  {/if}
</section>
