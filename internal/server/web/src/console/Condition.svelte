<script lang="ts">
  import Condition from './Condition.svelte'
  import type { Explained } from './person'
  import { due } from './timing/due'
  import { count, found, needed, plainly, span, when } from './words'

  /** One condition, with what was observed, and those that it joins. */
  let { of: x, now }: { of: Explained; now: number } = $props()

  const times = 5 // of the events that count

  const groups: Record<string, string> = { all: 'all of these', any: 'any of these', none: 'none of these', not: 'not this' }
  const joined = $derived((x.of?.length ?? 0) > 0)
  const title = $derived(x.group === 'at_least' ? `at least ${x.needs.split(' ')[0]} of these` : (groups[x.group ?? ''] ?? plainly(x.condition)))
  const ofModel = $derived(x.condition.startsWith('model '))
  const seen = $derived(ofModel && typeof x.observed === 'number' ? count(x.observed, 'matching row') : found(x.observed).replace(/^(\d+)\+$/, '$1 or more'))
  const counted = $derived((x.events ?? []).slice(-times).map((e) => when(e.occurred, now)))
</script>

<li class:true={x.true} class:unwanted={x.unwanted}>
  <span class="mark" aria-hidden="true">{x.unknown ? '?' : x.true ? '✓' : x.changes ? '◷' : '–'}</span>
  <div>
    <p class="title"><span class="unseen">{x.unknown ? 'Unknown: ' : x.true ? 'True: ' : 'False: '}</span>{title}</p>
    {#if x.unknown}
      <p class="quiet">unknown, because {x.unknown}</p>
    {:else if !joined}
      <p class="quiet">
        Found: {seen}{#if x.steps?.length}{' '}of {needed(x.needs)}{:else if x.needs && needed(x.needs) !== seen}. Looking for: {needed(x.needs)}{/if}{#if x.missing && !ofModel}{' '}(<b>{x.missing}</b>){/if}.{#if x.unwanted}{' '}The rule excludes this.{/if}
      </p>
    {/if}
    {#if x.inexact}<p class="quiet"><b>Inexact:</b> some events may be missing from this result.</p>{/if}
    {#if x.unread}<p class="quiet">{x.unread}</p>{/if}
    {#if counted.length}
      <p class="quiet">matching events: {(x.eventsFound ?? 0) > counted.length ? `${x.eventsFound}, most recent ` : ''}{counted.join(', ')}</p>
    {/if}
    {#each x.steps ?? [] as step, i (i)}
      <p class="quiet step" class:waits={step.waits}>
        {i + 1}. {plainly(step.step)}{#if step.event}<time>{when(step.event.occurred, now)}</time>{:else if step.waits && step.until}<b>{span(step.until - now)} remaining</b>{/if}
      </p>
    {/each}
    {#if x.nearMiss}
      {@const miss = x.nearMiss}
      <p class="quiet">Near miss: {miss.event.name}, {when(miss.event.occurred, now)}. Looking for: {miss.filter}, but <b>{miss.found}</b>.</p>
      {#if miss.hint}<p class="quiet">Hint: {miss.hint}.</p>{/if}
    {/if}
    {#if !joined && x.changes && x.changes > now}
      <p class="time">{x.true ? 'true' : 'false'} for at least another {span(x.changes - now)}, until {due(x.changes, now)}</p>
    {/if}
    {#if joined}
      <ul>
        {#each x.of ?? [] as inner, i (i)}<Condition of={inner} {now} />{/each}
      </ul>
    {/if}
    {#each x.gates ?? [] as gate (gate.text)}<p class="quiet">{gate.text}</p>{/each}
  </div>
</li>

<style>
  li {
    display: grid;
    grid-template-columns: 18px minmax(0, 1fr);
    gap: 6px;
    padding: 4px 0;
  }
  .mark {
    color: var(--ink-2);
    font-weight: 620;
  }
  .true > .mark {
    color: var(--in);
  }
  .unwanted > .mark {
    color: var(--attention);
  }
  .title {
    font-weight: 560;
  }
  p {
    overflow-wrap: anywhere;
  }
  .quiet,
  .time {
    font-size: 12px;
    line-height: 17px;
  }
  b {
    color: var(--ink);
    font-weight: 560;
  }
  .step {
    display: flex;
    gap: 8px;
  }
  .waits {
    color: var(--ink);
  }
  ul {
    margin: 2px 0 0 -18px;
    border-left: 1px solid var(--line);
    padding-left: 18px;
  }
</style>
