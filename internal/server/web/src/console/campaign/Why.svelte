<script lang="ts">
  import type { Schemas } from '../api'
  import { question } from '../ask'
  import { live } from '../live.svelte'
  import '../manage/manage.css'
  import { Polled } from '../manage/request.svelte'
  import { audience, person } from '../route.svelte'
  import { due } from '../timing/due'
  import { short, when } from '../words'

  /** Whether a user got each campaign's message, or why not. The node writes the sentences. */
  let { key }: { key: string } = $props()

  type Answer = Schemas['WhyAnswer']

  const report = new Polled(3000, (signal) => question('why', { key }, signal))
  const answers = $derived(report.value?.answers ?? [])

  const time = (at: number) => (at > live.now ? due(at, live.now) : when(at, live.now))
  const text = (a: Answer) => a.parts.map((part) => (part.at ? time(part.at) : part.text)).join('')
  const shared = (a: Answer) => answers.some((b) => b.audience === a.audience && b.destination !== a.destination)
</script>

{#if answers.length || report.error}
  <section class="card manage" aria-label="Messages">
    <h2>Messages <span class="quiet">sent, or why not</span></h2>
    {#if report.error}<p class="quiet note" role="status">{report.error}</p>{/if}
    <ul>
      {#each answers as a (`${a.destination} ${a.key}`)}
        <li>
          <p>
            <a href={audience(a.audience)}><b>{live.nameOf(a.audience)}</b></a>
            {#if shared(a)}<span class="quiet">{a.destination}</span>{/if}
            {#if a.key !== key}<a class="quiet" href={person(a.key, a.audience)}>{short(a.key)}</a>{/if}
          </p>
          <div>
            <p class="answer">{text(a)}</p>
            <details>
              <summary class="quiet">Details</summary>
              {#if a.detail}<p>{a.detail}</p>{/if}
              <p><a href={person(a.key, a.audience)}>Show each condition below the timeline</a></p>
            </details>
          </div>
        </li>
      {/each}
    </ul>
    {#if report.value?.more}<p class="quiet note">Only the first 20 campaigns are listed.</p>{/if}
  </section>
{/if}

<style>
  section {
    gap: 0;
    margin-bottom: 14px;
  }
  h2,
  .note {
    padding: 12px 18px 8px;
  }
  h2 span {
    font-weight: 400;
  }
  li {
    display: grid;
    grid-template-columns: minmax(0, 1fr) minmax(0, 4fr);
    gap: 0 12px;
    align-items: baseline;
    border-top: 1px solid var(--line);
    padding: 8px 18px 4px;
  }
  .answer {
    font-size: 16px;
    line-height: 23px;
  }
  summary {
    width: fit-content;
    font-size: 12px;
    line-height: 24px;
    cursor: pointer;
  }
  details p {
    margin-bottom: 4px;
  }
  @media (max-width: 899px) {
    section {
      margin: 0;
    }
    li {
      grid-template-columns: minmax(0, 1fr);
    }
  }
</style>
