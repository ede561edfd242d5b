<script lang="ts">
  import Condition from './Condition.svelte'
  import { live } from './live.svelte'
  import type { Why, Would } from './person'
  import { due } from './timing/due'
  import { span, value, when } from './words'

  /** Why somebody is in an audience, or is not, and what would change it. */
  let { why, now }: { why: Why; now: number } = $props()

  const next = $derived(why.ahead?.find((a) => a.audience === why.audience && a.at > now))
  const uploaded = $derived(why.when.condition === `trait list_${why.audience}`)
  const would = $derived((why.would ?? []).filter((w) => w.member !== why.member || (w.changes ?? 0) !== (next?.at ?? 0)))

  function what(w: Would): string {
    if (!w.then.traits) return String(w.then.event || w.then.name || w.then.type || 'An event')
    const [name, v] = Object.entries(w.then.traits)[0]!
    return v === null ? `${name} is deleted` : `${name} becomes ${value(v)}`
  }

  function outcome(w: Would): string {
    if (why.member) return !w.member ? 'exits immediately' : w.changes ? `stays until ${due(w.changes, now)}` : 'stays'
    return w.member ? 'enters immediately' : w.changes ? `enters at ${due(w.changes, now)}` : 'cancels the pending entry'
  }
</script>

<div class="why">
  <div>
    <p class="sentence">
      {#if why.unknown}
        Membership in <b>{live.nameOf(why.audience)}</b> is unknown at this time ({why.unknown.join('; ')}).
      {:else if why.member}
        In <b>{live.nameOf(why.audience)}</b> since {why.unknownFields?.since ? `an unknown time (${why.unknownFields.since})` : when(why.since ?? why.at, now)}.
        {#if next}Exits in <b class="in">{span(next.at - now)}</b>, at {due(next.at, now)}, unless a new event changes that.{:else if why.unknownFields?.changes}The next change is unknown ({why.unknownFields.changes}).{:else}No exit is scheduled.{/if}
      {:else}
        Not in <b>{live.nameOf(why.audience)}</b>{why.status === 'paused' ? ', which is paused' : next ? ' yet' : ''}.
        {#if next}Enters in <b class="in">{span(next.at - now)}</b>, at {due(next.at, now)}, unless a new event changes that.{:else if why.unknownFields?.changes}The next change is unknown ({why.unknownFields.changes}).{:else}No entry is scheduled.{/if}
      {/if}
    </p>
    {#if why.begins}<p class="quiet">Events before {when(why.begins, now)} are no longer kept, and are left out here.</p>{/if}
    {#if would.length && !uploaded}
      <p class="head">What would change the membership</p>
      <ul class="would">
        {#each would as w, i (i)}<li><b>{what(w)}</b>: {outcome(w)}</li>{/each}
      </ul>
    {/if}
  </div>
  <div>
    {#if uploaded}<p class="quiet">This is an uploaded list. To change who is on it, replace the list.</p>{:else}<ul><Condition of={why.when} {now} /></ul>{/if}
    {#if why.unknownFields?.nearMiss}<p class="quiet">Near misses are unknown, because {why.unknownFields.nearMiss}.</p>{/if}
    {#each why.gates ?? [] as gate (gate.text)}
      <p class="quiet">{gate.text}{#if gate.until}, until {due(gate.until, now)}{/if}</p>
    {/each}
  </div>
</div>

<style>
  .why {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(260px, 1fr));
    gap: 8px 24px;
  }
  .sentence {
    margin-bottom: 10px;
    font-size: 16px;
    line-height: 23px;
    text-wrap: pretty;
  }
  .head {
    color: var(--ink-2);
    font-size: 12px;
  }
  b {
    font-weight: 620;
  }
  .in {
    color: var(--in);
  }
  .would {
    overflow-wrap: anywhere;
  }
</style>
