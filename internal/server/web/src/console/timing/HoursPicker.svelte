<script lang="ts">
  import SelectField from '../manage/SelectField.svelte'
  import {
    comparisonOf,
    everyHour,
    type Hours,
    hoursText,
    hourText,
    openDays,
    openHours,
    type Range,
    rangesOf,
    weekdays,
  } from './hours'
  import './timing.css'
  import ZonePicker from './ZonePicker.svelte'

  /** A range of hours, the weekdays and their zone. A change replaces only its own key. */
  let { value = $bindable(), personal = true }: { value: Hours; personal?: boolean } = $props()

  const ranges = $derived(rangesOf(openHours(value.hour) ?? []))
  const days = $derived(openDays(value))
  const [from, until] = $derived(ranges[0] ?? [9, 21])
  const options = (first: number) => everyHour.map((n) => [String(first + n), hourText(first + n)] as const)

  function setRange(...range: Range) {
    value = { ...value, hour: comparisonOf(range) }
  }

  // Equal bounds would mean the whole day, so the other bound gives way by an hour.
  const setFrom = (hour: number) => setRange(hour, hour === until ? hour + 1 : until)
  const setUntil = (hour: number) => setRange(hour === from ? hour - 1 : from, hour)

  function setDay(day: string, open: boolean) {
    const weekday = Object.keys(weekdays).filter((other) => (other === day ? open : days.includes(other)))
    const next: Hours = { ...value, weekday }
    if (weekday.length === 7 && next.hour !== undefined) delete next.weekday
    value = next
  }
</script>

<fieldset class="timing">
  <legend>Hours</legend>
  {#if ranges.length === 1}
    <SelectField label="From" options={options(0)} bind:value={() => String(from), (to) => setFrom(Number(to))} />
    <SelectField label="Until" options={options(1)} bind:value={() => String(until), (to) => setUntil(Number(to))} />
  {:else}
    <p>These hours are not one range: {hoursText(value)}.</p>
    <button type="button" class="button" onclick={() => setRange(from, until)}>Replace with one range</button>
  {/if}
  <ZonePicker {personal} bind:value={() => value.tz, (tz) => (value = { ...value, tz })} />
  <div class="row">
    {#each Object.entries(weekdays) as [day, name] (day)}
      <label>
        <input
          type="checkbox"
          aria-label={name}
          disabled={days.length === 1 && days[0] === day}
          bind:checked={() => days.includes(day), (open) => setDay(day, open)}
        />
        {name.slice(0, 3)}
      </label>
    {/each}
  </div>
  {#if until < from}<p class="quiet">
      These hours include the night. Hours after midnight belong to the next day: for all of Friday night, tick Saturday
      too.
    </p>{/if}
</fieldset>

<style>
  label {
    display: flex;
    align-items: center;
    gap: 4px;
    min-height: 24px;
  }
  input {
    margin: 0;
    accent-color: var(--in-fill);
  }
</style>
