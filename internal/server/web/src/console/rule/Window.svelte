<script lang="ts">
  import { localZone, type Zone } from '../timing/zone'
  import ZonePicker from '../timing/ZonePicker.svelte'
  import Span from './Span.svelte'
  import { isMapping, type Path } from './text'

  interface Props {
    path: Path
    value: unknown
    /** Whether the condition accepts a calendar window. */
    calendar: boolean
    /** Whether each person's own time zone is offered. */
    personal: boolean
    put: (path: Path, to: unknown) => void
    choose: (path: Path, to: unknown) => void
    done: () => void
  }

  /** The time window of a condition or value. A mapping is edited in place, so that it keeps its other keys. */
  let { path, value, calendar, personal, put, choose, done }: Props = $props()

  const words = { session: 'in this session', lifetime: 'at any time' }
  const periods = { day: 'today', week: 'this week', month: 'this month' }
  const mapping = $derived(isMapping(value) ? value : {})
  const duration = $derived(mapping.last ?? (isMapping(value) || String(value) in words ? undefined : value))

  function choosePeriod(period: string) {
    if ('this' in mapping) choose([...path, 'this'], period)
    else choose(path, { this: period, tz: localZone() })
  }
</script>

{#each Object.entries(words) as [word, text] (word)}
  <button class="option" aria-pressed={(value ?? 'session') === word} onclick={() => choose(path, word)}>{text}</button>
{/each}
{#each calendar ? Object.entries(periods) : [] as [period, text] (period)}
  <button class="option" aria-pressed={mapping.this === period} onclick={() => choosePeriod(period)}>{text}</button>
{/each}
{#if 'this' in mapping}
  <form>
    <ZonePicker {personal} bind:value={() => mapping.tz as Zone | undefined, (tz) => put([...path, 'tz'], tz)} />
  </form>
{/if}
<Span label="within" value={duration} put={(to) => put('last' in mapping ? [...path, 'last'] : path, to)} {done} />
