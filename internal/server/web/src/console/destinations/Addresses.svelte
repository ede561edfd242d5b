<script lang="ts">
  import { debounced, Latest } from '../manage/request.svelte'
  import { type Forecast, parts } from '../rule/draft.svelte'
  import { count, number } from '../words'

  /** Says how many members lack the carried fields `names`, and why. `text` defines the audience. */
  let { audience, text, names }: { audience: string; text: string; names: string[] } = $props()

  const counted = new Latest<Forecast | undefined>()
  const members = $derived(counted.value?.audiences[audience]?.members ?? 0)
  const missing = $derived([...new Set(names)].map(total).filter((m) => m.members > 0))

  /** Adds up the partitions' counts. */
  function total(field: string) {
    const all = (counted.value?.missing ?? []).filter((m) => m.audience === audience && m.field === field)
    const sum = (of: 'members' | 'public') => all.reduce((n, m) => n + m[of], 0)
    return { field, members: sum('members'), public: sum('public') }
  }

  $effect(() => {
    const definitions = text
    return debounced(counted, async (signal) => {
      let all: Forecast | undefined
      await parts({ definitions }, signal, (forecast) => (all = forecast))
      return all
    })
  })
</script>

{#if counted.error}
  <p class="quiet">The members without an address could not be counted: {counted.error}</p>
{/if}
{#each missing as m (m.field)}
  <p class="warning" data-testid="missing-address">
    The address <code>{m.field}</code> is missing for {number(m.members)} of {count(members, 'member')}.
    {#if m.public}For {number(m.public)}, it came from an unverified visitor.{/if}
    To reach them, send it from your server or a source.
  </p>
{/each}
