<script lang="ts">
  import { onMount } from 'svelte'
  import type { Schemas } from '../api'
  import { ask, keepAsking, question } from '../ask'
  import Chart from '../Chart.svelte'
  import type { Stored } from '../drafts'
  import { type Curve, live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { nouns } from '../nouns'
  import { editor, person } from '../route.svelte'
  import { number, roughly, short, when } from '../words'

  /** An audience, and the shadow in which a change of it is tried, live beside each other. */
  let { is, would, at, take }: { is: string; would: string; at: string; take?: () => void } = $props() // at: which of them the page is about

  type Only = Schemas['MembersPage']

  const every = 2000
  const few = 8 // people
  const sum = (all: number[]) => all.reduce((a, b) => a + b, 0)

  let shadow: (Stored & { key: string }) | undefined
  let only = $state.raw<{ is: Only; would: Only }>()
  let past = $state.raw<{ at: number[]; is: Curve; would: Curve }>()
  const many = $derived(nouns(live.row(is)?.is.scope))
  const changes = (c: Curve) => number(sum(c.entered) + sum(c.exited))

  onMount(() =>
    keepAsking(every, async (signal) => {
      const members = (audience: string, except: string) => question('members', { audience, except, shadows: true, limit: few }, signal) as Promise<Only>
      const curve = async (audience: string) => {
        const { at, audiences } = await question('sizes', { audience }, signal)
        return { at, curve: audiences[audience] }
      }
      const [a, b, of, beside] = await Promise.all([members(is, would), members(would, is), curve(is), curve(would)])
      if (shadow?.key !== would) shadow = { key: would, ...(await ask<Stored>('console/definition', { key: would }, signal)) }
      only = { is: a, would: b }
      if (of.curve && beside.curve && of.at.at(-1) === beside.at.at(-1)) past = since({ at: of.at, is: of.curve, would: beside.curve }, Date.parse(shadow.at ?? ''))
    }),
  )

  /** From when the shadow began: before that there is nothing to compare. */
  function since(p: NonNullable<typeof past>, applied: number) {
    const entered = p.would.size.findIndex((n, i) => n + p.would.entered[i]! > 0)
    const began = entered >= 0 ? entered : p.at.filter((at) => at < applied).length
    const from = Math.max(0, Math.min(began, p.at.length - 2))
    const cut = (c: Curve): Curve => ({ size: c.size.slice(from), entered: c.entered.slice(from), exited: c.exited.slice(from), timed: c.timed.slice(from) })
    return { at: p.at.slice(from), is: cut(p.is), would: cut(p.would) }
  }
</script>

{#snippet people(all: Only, of: string, title: string, none: string)}
  <div>
    <h3>{title} <span class="quiet">{number(all.count)}</span></h3>
    <ul>
      {#each all.members as m (m.key)}
        <li><a class="one-line" href={person(m.key, of)} title={m.key}>{short(m.key, 32)}</a><time class="quiet" title="Entry time">{when(Date.parse(m.since), live.now)}</time></li>
      {:else}<li class="quiet">{none}</li>{/each}
      {#if all.count > all.members.length}<li class="quiet">and {number(all.count - all.members.length)} more</li>{/if}
    </ul>
  </div>
{/snippet}

<section class="card" aria-label="Shadow comparison">
  <h2>
    {#if at === is}Compared with its shadow <a href={editor(would)}>{would}</a>{:else}Compared with the active audience <a href={editor(is)}>{live.nameOf(is)}</a>{/if}
    {#if past}<span class="quiet">over the last {roughly(past.at.at(-1)! - past.at[0]!)}</span>{/if}
    {#if take}<button class="button" onclick={take}>Copy shadow to draft</button>{/if}
  </h2>
  {#if only && past}
    <dl>
      <div><dt>{many} only in the shadow</dt><dd class="figure new">{only.would.count ? '+' : ''}{number(only.would.count)}</dd></div>
      <div><dt>{many} only in the active audience</dt><dd class="figure">{only.is.count ? '−' : ''}{number(only.is.count)}</dd></div>
      <div><dt>transitions, active → shadow</dt><dd class="figure">{changes(past.is)} → {changes(past.would)}</dd></div>
    </dl>
    <Chart at={past.at} lines={[{ values: past.is.size, words: 'active' }, { values: past.would.size, draft: true, words: 'shadow' }]} />
    <div class="two">
      {@render people(only.would, would, 'Only in the shadow', 'None.')}
      {@render people(only.is, would, 'Only in the active audience', 'None.')}
    </div>
  {:else}
    <Loading />
  {/if}
</section>

<style>
  section {
    padding: 14px 18px 10px;
  }
  h2 {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 4px 6px;
    min-height: 28px;
    margin-bottom: 8px;
  }
  h2,
  h3 {
    font-size: 13px;
    font-weight: 620;
  }
  h2 a {
    text-decoration: underline;
    text-underline-offset: 3px;
    overflow-wrap: anywhere;
  }
  h2 button {
    margin-left: auto;
  }
  h2 span,
  h3 span {
    margin-left: 2px;
    font-weight: 400;
  }
  h3 {
    margin: 10px 0 4px;
  }
  dl {
    display: flex;
    flex-wrap: wrap;
    gap: 8px 30px;
    margin-bottom: 12px;
  }
  dl div {
    display: flex;
    flex-direction: row-reverse;
    align-items: center;
    gap: 10px;
  }
  dt {
    max-width: 130px;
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
  .two {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 260px), 1fr));
    gap: 0 30px;
  }
  li {
    display: flex;
    justify-content: space-between;
    gap: 16px;
    border-top: 1px solid var(--line);
    padding: 6px 0;
    font-variant-numeric: tabular-nums;
  }
  li a {
    font-weight: 560;
  }
</style>
