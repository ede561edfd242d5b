<script lang="ts">
  import { nouns } from '../nouns'
  import { person } from '../route.svelte'
  import { number, observation, short } from '../words'
  import type { Draft, Observed } from './draft.svelte'

  /** Whom the draft would let in and put out, now. */
  let { draft, key }: { draft: Draft; key: string } = $props()

  const few = 5 // people, until more are asked for
  let whole = $state(false)

  const many = $derived(nouns(draft.scope))
  const f = $derived(draft.forecast)
  const moves = $derived(f?.audiences[draft.key] ?? { members: 0, enter: 0, leave: 0 })
  const share = $derived(f ? f.of / f.done : 1)
  const about = (n: number) => (!draft.counted && n > 0 ? '≈ ' : '') + number(Math.round(n * share))
  const because = (p: { because: Observed[] }) => p.because.map((b) => observation(b.condition, b.observed)).join(', ')
  const others = $derived(Object.entries(f?.audiences ?? {}).filter(([key, m]) => key !== draft.key && m.enter + m.leave > 0))
</script>

{#if f}
  <section class="card" aria-label="Impact preview">
    <h2>Impact preview <span class="quiet" role="status">{f.rough ? 'estimated from a sample' : f.done < f.of ? 'estimated, still counting' : `all ${many} evaluated`}</span></h2>
    <dl>
      <div><dt>{many} would enter</dt><dd class="figure new">{moves.enter ? '+' : ''}{about(moves.enter)}</dd></div>
      <div><dt>{many} would exit</dt><dd class="figure">{moves.leave ? '−' : ''}{about(moves.leave)}</dd></div>
      <div><dt>members, before → after</dt><dd class="figure">{about(moves.members)} → {about(moves.members + moves.enter - moves.leave)}</dd></div>
    </dl>
    {#each (f.unloaded ?? []).filter((u) => u.audience === draft.key) as { model, columns } (model)}
      <p class="also">These figures will change: no load of the model {model} has brought {columns?.join(', ') || 'rows'} yet.</p>
    {/each}
    {#if moves.delayed}
      <p class="also">{about(moves.delayed)} of the entries follow after a wait, if the {many} still qualify. They get no message.</p>
    {/if}
    {#if moves.return}
      <p class="also">{about(moves.return)} of those who exit can enter again after a wait, if they still qualify.</p>
    {/if}
    {#each draft.checked?.triggers ?? [] as { destination, audience } (destination + audience)}
      {@const skipped = f.audiences[audience]?.enter}
      {#if skipped}<p class="also">{destination} sends no message to the {about(skipped)} who enter through this change, even if they were waiting for one.</p>{/if}
    {/each}
    {#if others.length}
      <p class="also">Dependent audiences also change: {others.slice(0, 5).map(([key, m]) => `${key} +${about(m.enter)} −${about(m.leave)}`).join(', ')}</p>
    {/if}
    <ul>
      {#each f.people.slice(0, whole ? undefined : few) as p, i (i)}
        <li><a class="one-line" href={person(p.key, draft.key, f.at, key)} title={p.key}>{short(p.key, 32)}</a><span class:new={p.enters}>{p.enters ? 'enters' : 'exits'}</span><span class="quiet one-line" title={because(p)}>{because(p)}</span></li>
      {/each}
    </ul>
    {#if f.people.length > few}<button class="more" aria-expanded={whole} onclick={() => (whole = !whole)}>{whole ? 'Show fewer' : `${number(f.people.length - few)} more`}</button>{/if}
  </section>
{/if}

<style>
  section {
    margin-bottom: 14px;
    padding: 14px 18px 6px;
  }
  h2 {
    margin-bottom: 8px;
    font-size: 13px;
    font-weight: 620;
  }
  h2 span {
    margin-left: 6px;
    font-weight: 400;
  }
  dl {
    display: flex;
    flex-wrap: wrap;
    gap: 8px 36px;
    margin-bottom: 10px;
  }
  dl div {
    display: flex;
    flex-direction: row-reverse;
    align-items: center;
    gap: 10px;
  }
  dt {
    max-width: 110px;
    color: var(--ink-2);
    font-size: 12px;
    line-height: 16px;
  }
  dd {
    font-size: 22px;
    font-weight: 560;
    line-height: 28px;
  }
  .new {
    color: var(--draft);
  }
  .also {
    margin-bottom: 8px;
    color: var(--ink-2);
  }
  .more {
    width: 100%;
    border: 0;
    border-top: 1px solid var(--line);
    padding: 7px;
    background: none;
    color: var(--ink-2);
    font-weight: 560;
  }
  li {
    display: grid;
    grid-template-columns: minmax(0, 220px) 60px minmax(0, 1fr);
    gap: 16px;
    border-top: 1px solid var(--line);
    padding: 6px 0;
  }
  li a {
    font-weight: 560;
  }
</style>
