<script lang="ts">
  import { onMount } from 'svelte'
  import type { Schemas } from '../api'
  import { question } from '../ask'
  import Loading from '../Loading.svelte'
  import { value } from '../words'

  interface Props {
    audience: string
    members: Schemas['Member'][]
    /** The names of the traits to show. The browser remembers them for the audience. */
    chosen: string[]
    /** Each member's values of the chosen traits. */
    values: Record<string, string[]>
  }

  /** Lets the reader choose traits, and reads them for the members who are shown. */
  let { audience, members, chosen = $bindable(), values = $bindable() }: Props = $props()

  const offeredMax = 60
  const storageKey = $derived(`usher.traits.${audience}`)
  const keys = $derived(JSON.stringify(members.map((m) => m.key))) // a poll with the same members changes nothing

  let open = $state(false)
  /** By member; null if the read failed. */
  let traits = $state.raw<Map<string, Record<string, unknown> | null>>()
  const wanted = $derived(open || chosen.length > 0)
  const offered = $derived(
    [...new Set([...chosen, ...[...(traits?.values() ?? [])].flatMap((t) => Object.keys(t ?? {}))])]
      .slice(0, offeredMax)
      .sort(),
  )

  onMount(() => {
    try {
      chosen = JSON.parse(localStorage.getItem(storageKey) ?? '[]') as string[]
    } catch {
      // Without storage, the choice lasts as long as the page.
    }
  })

  function toggle(name: string) {
    chosen = chosen.includes(name) ? chosen.filter((other) => other !== name) : [...chosen, name]
    try {
      localStorage.setItem(storageKey, JSON.stringify(chosen))
    } catch {
      // As above.
    }
  }

  $effect(() => {
    if (!wanted) return
    const ended = new AbortController()
    const read = (key: string) =>
      question('session', { key }, ended.signal).then(
        (user) => [key, user.traits ?? {}] as const,
        () => [key, null] as const,
      )
    void Promise.all((JSON.parse(keys) as string[]).map(read)).then((all) => {
      if (!ended.signal.aborted) traits = new Map(all)
    })
    return () => ended.abort()
  })

  $effect(() => {
    const shown = (own: Record<string, unknown> | null, name: string) =>
      !own ? 'unavailable' : Object.hasOwn(own, name) ? value(own[name]) : '–'
    values = Object.fromEntries([...(traits ?? [])].map(([key, own]) => [key, chosen.map((name) => shown(own, name))]))
  })
</script>

{#if members.length}
  <details bind:open>
    <summary>Choose traits</summary>
    {#if open && !traits}
      <Loading />
    {:else if open}
      <div role="group" aria-label="Traits to show">
        {#each offered as name (name)}
          <label><input type="checkbox" checked={chosen.includes(name)} onchange={() => toggle(name)} />{name}</label>
        {:else}
          <span class="quiet">These members have no traits.</span>
        {/each}
      </div>
    {/if}
  </details>
{/if}

<style>
  details {
    padding: 0 18px 8px;
  }
  summary {
    padding: 3px 0;
    color: var(--ink-2);
    cursor: pointer;
  }
  div {
    display: flex;
    flex-wrap: wrap;
    gap: 0 16px;
  }
  label {
    display: flex;
    align-items: center;
    gap: 6px;
    min-height: 26px;
    overflow-wrap: anywhere;
  }
  input {
    margin: 0;
    accent-color: var(--in-fill);
  }
</style>
