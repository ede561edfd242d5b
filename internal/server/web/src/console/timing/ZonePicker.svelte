<script lang="ts">
  import SelectField from '../manage/SelectField.svelte'
  import './timing.css'
  import { fixedZone, isPersonal, localZone, type Zone, zoneLabel, zoneTrait } from './zone'

  /** A fixed time zone or, if `personal`, each person's own with a fallback. */
  let { value = $bindable(), personal = true }: { value: Zone | undefined; personal?: boolean } = $props()

  const known = [localZone(), 'UTC', ...Intl.supportedValuesOf('timeZone')]
  const name = $derived(fixedZone(value))
  const trait = $derived(isPersonal(value) ? value.trait : zoneTrait)
  // The browser lists one name for each zone, and a definition may have another.
  const zones = $derived([...new Set([...known, name])].map((zone) => [zone, zoneLabel(zone)] as const))
  const own = $derived([
    'own',
    personal && trait === zoneTrait ? 'Each person’s own' : `From the trait ${trait}`,
  ] as const)

  function choose(to: string) {
    value = to === 'own' ? { trait, else: name } : to
  }
</script>

<div class="timing">
  <SelectField
    label="Time zone"
    options={personal || isPersonal(value) ? [own, ...zones] : zones}
    bind:value={() => (isPersonal(value) ? 'own' : name), choose}
  />
  {#if isPersonal(value)}
    <SelectField label="If unknown" options={zones} bind:value={() => name, (to) => (value = { trait, else: to })} />
  {/if}
</div>
