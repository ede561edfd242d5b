<script lang="ts">
  import { live } from '../live.svelte'
  import SelectField from '../manage/SelectField.svelte'
  import type { Dates } from '../timing/dates'
  import DatesPicker from '../timing/DatesPicker.svelte'
  import NeedsLevel from '../timing/NeedsLevel.svelte'
  import type { Mode } from './dates'

  /** When a new campaign runs. `fixed` leaves no choice of the mode. */
  let { mode = $bindable(), dates = $bindable(), fixed }: { mode: Mode; dates: Dates; fixed: boolean } = $props()

  const options: [Mode, string][] = [
    ['always', 'From now on'],
    ['dated', 'Between dates'],
    ['announce', 'As an announcement'],
  ]
  const hints: Record<Mode, string> = {
    always: 'Sends to people when they start to match. To reach those who match already, choose an announcement.',
    dated: 'Sends to people who start to match between the dates. The end cancels unsent messages.',
    announce:
      'Sends once to everybody who matches at any time between the start and the end. The end cancels unsent messages.',
  }
</script>

<section class="card panel" aria-label="Timing">
  <SelectField
    label="Runs"
    hint={hints[mode]}
    bind:value={() => mode, (chosen) => (mode = chosen as Mode)}
    {options}
    disabled={fixed || !live.hasTiming}
  />
  <NeedsLevel />
  {#if mode !== 'always' && live.hasTiming}
    <DatesPicker bind:value={dates} startRequired={mode === 'announce'} endRequired={mode === 'announce'} />
  {/if}
</section>
