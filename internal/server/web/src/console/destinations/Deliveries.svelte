<script lang="ts">
  import type { Schemas } from '../api'
  import { question } from '../ask'
  import { live } from '../live.svelte'
  import '../manage/manage.css'
  import { Polled } from '../manage/request.svelte'
  import { person } from '../route.svelte'
  import { due } from '../timing/due'
  import { byTime, cause, short, when } from '../words'
  import { destination, outcomes, reasonOf, skipOf } from './words'

  /** What the destinations did with a user's recent transitions, including those of merged IDs and owned entities. */
  let { key, linked, owned }: { key: string; linked: string[]; owned: string[] } = $props()

  type Delivery = Schemas['DestinationDelivery']

  const page = 8

  const found = new Polled(2000, (signal) => {
    const batches = [[key, ...linked], owned].filter((keys) => keys.length) // together they may exceed the route's limit
    return Promise.all(batches.map((keys) => question('deliveries', { keys }, signal)))
  })
  const newestFirst = (a: Delivery, b: Delivery) => Date.parse(b.at) - Date.parse(a.at)
  const all = $derived((found.value ?? []).flatMap((batch) => batch.deliveries).sort(newestFirst))
  let most = $state(page)

  function why(delivery: Delivery): string {
    const { outcome, exit, openUntil } = delivery
    if (outcome !== 'skipped') return reasonOf(delivery)
    if (openUntil) return `${skipOf(delivery)}. Still open until ${due(Date.parse(openUntil), live.now)}`
    if (!exit) return skipOf(delivery)
    const what = exit.event && !byTime(exit.cause) ? exit.event : cause(exit.cause)
    return `${what} at ${when(Date.parse(exit.at), live.now)}, before the message was sent`
  }
</script>

{#if all.length || found.error}
  <section class="card manage" aria-label="Deliveries">
    <h2>Deliveries <span class="quiet">newest first</span></h2>
    {#if found.error}<p class="quiet" role="status">{found.error}</p>{/if}
    <ul>
      {#each all.slice(0, most) as d, i (i)}
        {@const [label, tone] = outcomes[d.outcome]}
        <li>
          <time class="quiet">{when(Date.parse(d.settledAt ?? d.at), live.now)}</time>
          <span><span class="tag {tone}">{label}</span></span>
          <span>
            <a href={destination(d.destination)}><b>{d.destination}</b></a>
            <a class="quiet" href={person(d.key, d.audience, Date.parse(d.at))}>
              for the {d.type === 'entered' ? 'entry into' : 'exit from'}
              {live.nameOf(d.audience)} at {when(Date.parse(d.at), live.now)}{d.key === key
                ? ''
                : `, ${linked.includes(d.key) ? 'as' : 'about'} ${short(d.key)}`}
            </a>
          </span>
          <span class="why">{why(d)}</span>
        </li>
      {/each}
    </ul>
    {#if all.length > most}<button onclick={() => (most += 5 * page)}>Earlier deliveries</button>{/if}
  </section>
{/if}

<style>
  section {
    gap: 0;
    margin-bottom: 14px;
  }
  h2,
  p {
    padding: 12px 18px 8px;
  }
  h2 span {
    font-weight: 400;
  }
  li {
    display: grid;
    grid-template-columns: auto 68px minmax(0, 1fr) minmax(0, 1fr);
    gap: 0 12px;
    border-top: 1px solid var(--line);
    padding: 6px 18px;
    font-variant-numeric: tabular-nums;
  }
  button {
    border: 0;
    border-top: 1px solid var(--line);
    padding: 8px 10px;
    background: none;
    color: var(--ink-2);
  }
  @media (max-width: 899px) {
    section {
      margin: 0;
    }
    li {
      grid-template-columns: auto 68px minmax(0, 1fr);
    }
    .why {
      grid-column: 1 / -1;
    }
  }
</style>
