<script lang="ts">
  import Span from './Span.svelte'
  import { isMapping, type Path } from './text'

  interface Props {
    path: Path
    value: unknown
    /** Whether the condition accepts a calendar window. */
    calendar: boolean
    put: (path: Path, to: unknown) => void
    choose: (path: Path, to: unknown) => void
    done: () => void
  }

  /** The time window of a condition or value. A mapping is edited in place, so that it keeps its other keys. */
  let { path, value, calendar, put, choose, done }: Props = $props()

  const words = { session: 'in this session', lifetime: 'at any time' }
  const periods = { day: 'today', week: 'this week', month: 'this month' }
  const mapping = $derived(isMapping(value) ? value : {})
  const duration = $derived(mapping.last ?? (isMapping(value) || String(value) in words ? undefined : value))

  function choosePeriod(period: string) {
    if ('this' in mapping) choose([...path, 'this'], period)
    else choose(path, { this: period, tz: Intl.DateTimeFormat().resolvedOptions().timeZone })
  }
</script>

{#each Object.entries(words) as [word, text] (word)}
  <button class="option" aria-pressed={(value ?? 'session') === word} onclick={() => choose(path, word)}>{text}</button>
{/each}
{#each calendar ? Object.entries(periods) : [] as [period, text] (period)}
  <button class="option" aria-pressed={mapping.this === period} onclick={() => choosePeriod(period)}>{text}</button>
{/each}
<Span label="within" value={duration} put={(to) => put('last' in mapping ? [...path, 'last'] : path, to)} {done} />
