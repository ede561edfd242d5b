<script lang="ts">
  import TextField from '../manage/TextField.svelte'
  import { type Dates, endOf, partsOf, startOf } from './dates'
  import './timing.css'
  import { fixedZone } from './zone'
  import ZonePicker from './ZonePicker.svelte'

  interface Props {
    value: Dates
    label?: string
    startRequired?: boolean
    endRequired?: boolean
  }

  /** The start, the end and the zone of a schedule. A change replaces only its own key. */
  let { value = $bindable(), label = 'Dates', startRequired = false, endRequired = false }: Props = $props()

  type Bound = 'start' | 'end'

  // The times of bounds without a day. A date input is also empty for a moment while its day is typed again.
  const undated = $state({ start: '', end: '' })
  const reversed = $derived((endOf(value) ?? Infinity) <= (startOf(value) ?? -Infinity))
  const problem = $derived(reversed ? 'The end must be after the start.' : '')

  const dayOf = (key: Bound) => partsOf(value[key], value.tz).day
  const timeOf = (key: Bound) => (dayOf(key) ? partsOf(value[key], value.tz).time : undated[key])

  function setBound(key: Bound, day: string, time: string) {
    undated[key] = day ? '' : time
    const next = { ...value, [key]: time ? `${day}T${time}` : day }
    if (!day) delete next[key]
    value = next
  }
</script>

{#snippet bound(key: Bound, name: string, required: boolean, invalid: string)}
  <div class="timing">
    <TextField
      label="{name} date"
      type="date"
      max="9999-12-31"
      {required}
      bind:value={() => dayOf(key), (day) => setBound(key, day, timeOf(key))}
      {@attach (input: HTMLInputElement) => input.setCustomValidity(invalid)}
    />
    <TextField
      label="{name} time"
      type="time"
      step={timeOf(key).length > 5 ? 'any' : 60}
      bind:value={() => timeOf(key), (time) => setBound(key, dayOf(key), time)}
    />
  </div>
{/snippet}

<fieldset class="timing">
  <legend>{label}</legend>
  {@render bound('start', 'Start', startRequired, '')}
  {@render bound('end', 'End', endRequired, problem)}
  <ZonePicker personal={false} bind:value={() => value.tz, (tz) => (value = { ...value, tz: fixedZone(tz) })} />
  <p class="quiet">A date without a time includes that whole day.</p>
  {#if problem}<p role="alert">{problem}</p>{/if}
</fieldset>

<style>
  [role='alert'] {
    color: var(--error);
  }
</style>
