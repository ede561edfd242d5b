<script lang="ts">
  import SelectField from '../manage/SelectField.svelte'
  import { listed } from '../rule/sentence'
  import { missing, type Role, roles, type Site, type Template } from './templates'

  /** Describes a template, and lets the user say which of the site's events it reads. */
  let { template, site, refit }: { template: Template; site: Site; refit: (site: Site) => void } = $props()

  const uses = $derived(Object.entries(template.uses) as [Role, string][])
  const all = $derived([...template.needs, ...uses.map(([role]) => role)])
  const fitted = $derived(all.filter((role) => site.sends(role)).map((role) => site.events[role]))
  const lacking = $derived(missing(template, site))
  const doubts = $derived(uses.filter(([role, result]) => result && !site.sends(role) && !site.chosen[role]))
  const action = (role: Role) => roles[role][1].toLowerCase()
  const misfit = $derived.by(() => {
    const starts = !lacking.includes(template.needs[0]!)
    return [
      `Your site has lately sent no event that fits ${listed(lacking.map(action), 'or')}.`,
      `Without it, ${starts ? 'people who have ordered get the message too' : 'nobody gets the message'}.`,
      'Choose the event below, or ask an engineer to send it.',
    ].join(' ')
  })

  function options(role: Role): [string, string][] {
    const names = new Set([site.events[role], ...site.names, roles[role][0]])
    return [...names].map((name) => [name, site.names.includes(name) ? name : `${name} (not received)`])
  }
</script>

<section class="card panel" aria-label="Template">
  <p>{template.description} {template.note}</p>
  {#if lacking.length}
    <p class="warning">{misfit}</p>
  {:else}
    {#each doubts as [role, result] (role)}
      <p class="quiet">No event for {action(role)} has arrived lately. Without {site.events[role]}, {result}.</p>
    {/each}
    {#each template.unusable?.(site) ?? [] as sentence (sentence)}<p class="warning">{sentence}</p>{/each}
  {/if}
  <details open={lacking.length > 0}>
    <summary>Your site’s events: {fitted.join(', ') || 'none that fit'}</summary>
    <div class="fields">
      {#each all as role (role)}
        <SelectField
          label={roles[role][1]}
          bind:value={() => site.events[role], (name) => refit(site.with(role, name))}
          options={options(role)}
        />
      {/each}
    </div>
    <p class="quiet">Choosing another event resets your changes to the rule.</p>
  </details>
</section>

<style>
  summary {
    min-height: 24px;
    cursor: pointer;
    overflow-wrap: anywhere;
  }
  .fields {
    margin: 8px 0;
  }
</style>
