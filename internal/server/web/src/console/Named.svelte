<script lang="ts">
  import { condition, type Named, type Property } from './catalog'
  import Curve from './Curve.svelte'
  import { counted } from './nouns'
  import { nameOf } from './person'
  import { live } from './live.svelte'
  import { audience, beginning, person } from './route.svelte'
  import { clock, count, number, rate, roughly, short, value } from './words'

  /** The events of one name: how many, what they carry, and one as it came. */
  let { of: n, from, to, about }: { of: Named; from: number; to: number; about: boolean } = $props()

  const over = $derived(to - from)
  const sampled = $derived((n.sampled ?? n.count) < n.count) // users and properties come from part of the events
  const percent = (share: number) => `${rate(share * 100)} %`
  const wide = 8 // that many values are shown with bars; more as a list
  const usersMax = 5 // audiences that are named

  /** The audiences whose rules name the event, as it is or by how it begins. */
  const users = $derived(
    (live.rows ?? []).filter((r) => r.is.events?.some((e) => e === `${n.type} ${n.name}` || (e.endsWith('*') && e !== `${n.type} *` && `${n.type} ${n.name}`.startsWith(e.slice(0, -1))))),
  )
  /** The call as a rule has it; not every call can begin one. */
  const call = $derived(n.name ? { track: 'event', page: 'page', screen: 'screen' }[n.type] : undefined)

  /** Values that the condition asks for: those that were pressed. */
  let where = $state.raw<Record<string, unknown>>({})
  const wanted = $derived(call && condition(call, n.name!, where))
  let copied = $state('')

  function press(name: string, v: unknown) {
    const { [name]: before, ...others } = where
    where = before === v ? others : { ...others, [name]: v }
  }

  async function copy() {
    await navigator.clipboard.writeText(wanted!)
    copied = wanted!
  }
</script>

{#snippet one(p: Property, v: Property['values'][0])}
  {#if call && typeof v.value !== 'object'}
    <button class="one-line" aria-pressed={where[p.name] === v.value} title="Filter: {p.name} is {value(v.value)}" onclick={() => press(p.name, v.value)}>{short(value(v.value), 30)}</button>
  {:else}<span class="one-line" title={value(v.value)}>{short(value(v.value), 30)}</span>{/if}
{/snippet}

<section class="card" aria-label={nameOf(n)}>
  <h2>{nameOf(n)} <span class="quiet">{n.type}</span></h2>
  <p class="quiet">{about ? '≈ ' : ''}{number(n.count)} {n.count === 1 ? 'event' : 'events'} from {sampled ? 'at least ' : ''}{counted(n.people, n.entity)} in {roughly(over)}, currently {rate(n.curve.at(-1)! / (Math.max(over, 1000) / 60_000 / n.curve.length))} per minute{#if users.length}; used by {#each users.slice(0, usersMax) as r, i (r.key)}{i ? ', ' : ''}<a class="user" href={audience(r.key)}>{r.name}</a>{/each}{#if users.length > usersMax} and {number(users.length - usersMax)} more{/if}{/if}</p>
  {#if call}
    <p class="ways">
      <a class="button main" href={beginning(call, n.name!, where)}>New audience from this event</a>
      <button class="button" title={wanted} onclick={copy}>{copied === wanted ? 'Copied' : 'Copy as YAML condition'}</button>
    </p>
  {/if}
  <div class="curve"><Curve values={n.curve} plain /><p class="ends"><span>{clock(from)}</span><span>{clock(to)}</span></p></div>
  {#if sampled && n.properties.length}<p class="quiet">≈ Properties are estimated from a sample of {count(n.sampled!, 'event')}.</p>{/if}
  <dl>
    {#each n.properties as p (p.name)}
      <div>
        <dt><code>{p.name}</code><span>{p.kind ?? 'null'}{p.least !== undefined ? `, ${p.least.toLocaleString('en')} to ${p.most!.toLocaleString('en')}` : `, ${p.distinct >= 100 ? '100 or more' : p.distinct} ${p.distinct === 1 ? 'value' : 'values'}`}</span><span>in {percent(p.share)} of events</span></dt>
        <dd>
          {#if p.distinct <= wide}
            {#each p.values as v, i (i)}<p class="bar">{@render one(p, v)}<i style:width="{v.share * 100}%"></i><small>{percent(v.share)}</small></p>{/each}
          {:else if p.spread}
            <div class="spread" role="img" aria-label="Distribution from {p.least} to {p.most}">
              {#each p.spread as share, i (i)}<i style:height="{(100 * share) / Math.max(...p.spread)}%" title={percent(share)}></i>{/each}
            </div>
            <p class="ends"><span>{number(p.least!)}</span><span>{number((p.least! + p.most!) / 2)}</span><span>{number(p.most!)}</span></p>
          {:else}
            {#each p.values as v, i (i)}<span class="value">{@render one(p, v)} <small>{percent(v.share)}</small></span>{/each}
            <span class="quiet">and {p.distinct >= 100 ? 'many' : p.distinct - p.values.length} more</span>
          {/if}
        </dd>
      </div>
    {/each}
    <div>
      <dt>Latest payload<span>{clock(n.last.at)}, from</span><a href={person(n.last.key)} title={n.last.key}>{short(n.last.key, 22)}</a></dt>
      <dd><pre>{JSON.stringify(n.last.body, null, 2)}</pre></dd>
    </div>
  </dl>
</section>

<style>
  section {
    padding: 16px 20px;
    min-width: 0;
  }
  h2 {
    font-size: 20px;
    font-weight: 620;
    line-height: 26px;
    overflow-wrap: anywhere;
  }
  h2 span {
    font-size: 13px;
    font-weight: 400;
  }
  .user {
    color: var(--in);
    font-weight: 620;
  }
  .ways {
    display: flex;
    flex-wrap: wrap;
    gap: 6px;
    margin-top: 8px;
  }
  .bar button,
  .value button {
    border: 0;
    border-radius: 3px;
    padding: 2px 4px;
    margin: 0 -4px;
    background: none;
    text-align: left;
  }
  .bar button:hover,
  .value button:hover {
    background: var(--sunk);
  }
  .bar button[aria-pressed='true'],
  .value button[aria-pressed='true'] {
    background: var(--ink);
    color: var(--card);
  }
  .curve {
    margin: 10px 0;
  }
  .curve :global(svg) {
    width: 100%;
    height: 56px;
  }
  dl > div {
    display: grid;
    grid-template-columns: 140px minmax(0, 1fr);
    gap: 14px;
    border-top: 1px solid var(--line);
    padding: 12px 0;
  }
  dt {
    font-weight: 620;
    overflow-wrap: anywhere;
  }
  dt span,
  dt a {
    display: block;
    color: var(--ink-2);
    font-size: 12px;
    font-weight: 400;
    line-height: 17px;
  }
  .bar {
    display: grid;
    grid-template-columns: 110px minmax(0, 1fr) 50px;
    gap: 10px;
    align-items: center;
  }
  .bar i {
    height: 8px;
    border-radius: 2px;
    background: var(--ink-2);
  }
  .spread {
    display: flex;
    align-items: end;
    gap: 2px;
    height: 52px;
    border-bottom: 1px solid var(--line);
  }
  .spread i {
    flex: 1;
    min-height: 1px;
    background: var(--ink-2);
  }
  .ends {
    display: flex;
    justify-content: space-between;
    color: var(--ink-2);
    font-size: 12px;
    line-height: 18px;
  }
  small {
    color: var(--ink-2);
    font-size: 12px;
    text-align: right;
  }
  .value {
    display: inline-block;
    margin: 0 4px 4px 0;
    border: 1px solid var(--line);
    border-radius: 4px;
    padding: 1px 7px;
    overflow-wrap: anywhere;
  }
  pre {
    margin: 0;
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
  @media (max-width: 699px) {
    .ways a {
      display: none;
    }
    dl > div {
      grid-template-columns: minmax(0, 1fr);
    }
  }
</style>
