<script lang="ts">
  import SelectField from '../manage/SelectField.svelte'
  import { listed } from '../rule/sentence'
  import { obstacle } from './obstacle'
  import ProductFit from './ProductFit.svelte'
  import { firstNames, missing, orderId, type Role, roles, type Site, type Template } from './templates'

  /** Describes a template, and lets the user say which of the site's events it reads. */
  let { template, site, refit }: { template: Template; site: Site; refit: (site: Site) => void } = $props()

  const uses = $derived(Object.entries(template.uses) as [Role, string][])
  const all = $derived([...template.needs, ...uses.map(([role]) => role)])
  const fitted = $derived(all.filter((role) => site.sends(role)).map((role) => site.events[role]))
  const lacking = $derived(missing(template, site))
  const blocked = $derived(obstacle(template, site))
  const doubts = $derived(uses.filter(([role, result]) => result && !site.sends(role) && !site.chosen[role]))
  const definition = $derived(template.definition(site, ''))
  const guessesName = $derived(Object.hasOwn(definition.carry ?? {}, 'first_name') && !site.trait(firstNames))
  const declaresOrders = $derived(!site.orders && definition.scope === 'order')
  const orderIds = $derived(new Set([orderId(site) ?? [], site.propertiesOf('ordered')].flat()))
  const lacksOrderId = $derived(declaresOrders && !orderId(site))
  const action = (role: Role) => roles[role][1].toLowerCase()
  const misfit = $derived.by(() => {
    const starts = !lacking.includes(template.needs[0]!)
    return [
      `Your site has not recently sent an event for ${listed(lacking.map(action), 'or')}.`,
      `Without it, ${starts ? 'people who have ordered get the message too' : 'nobody gets the message'}.`,
      'Choose the event below, or ask an engineer to send it.',
    ].join(' ')
  })

  // It stays open after a choice, because the user may have further ones to make.
  let open = $state(false)
  $effect(() => {
    if (lacking.length || lacksOrderId || blocked) open = true
  })

  function options(role: Role): [string, string][] {
    const names = new Set([site.events[role], ...site.names, roles[role][0]])
    return [...names].map((name) => [name, site.names.includes(name) ? name : `${name} (not received)`])
  }
</script>

<section class="card panel" aria-label="Template">
  <p>{template.description} {template.note}</p>
  {#if template.endsWithOrder}
    <p>
      An order under another user ID does not cancel the message, even with the same address. Give each customer one ID.
    </p>
  {/if}
  {#if blocked}
    <p class="warning">{blocked}</p>
  {:else if lacking.length}
    <p class="warning">{misfit}</p>
  {:else if lacksOrderId}
    <p class="warning">
      Choose below which property of {site.events.ordered} is the order’s ID. Without it, nobody gets the message.
    </p>
  {:else}
    {#each doubts as [role, result] (role)}
      <p class="quiet">No event for {action(role)} has arrived lately. Without {site.events[role]}, {result}.</p>
    {/each}
    {#if guessesName}
      <p class="quiet">
        No trait first_name was found. If yours has another name, change it in the rule. Without it, the message has no
        name.
      </p>
    {/if}
    {#each template.unusable?.(site) ?? [] as sentence (sentence)}<p class="warning">{sentence}</p>{/each}
  {/if}
  <details bind:open>
    <summary>
      Your site’s events{template.products ? ' and products' : ''}: {fitted.join(', ') || 'none that fit'}
    </summary>
    <div class="fields">
      {#each all as role (role)}
        <SelectField
          label={roles[role][1]}
          bind:value={() => site.events[role], (name) => refit(site.with(role, name))}
          options={options(role)}
        />
      {/each}
      {#if template.products}<ProductFit use={template.products} {site} {refit} />{/if}
      {#if declaresOrders}
        <SelectField
          label="Order ID"
          bind:value={() => orderId(site) ?? '', (property) => refit(site.withOrderId(property))}
          options={[...orderIds].map((property) => [property, property])}
          required
        />
      {/if}
    </div>
    <p class="quiet">If you change a choice here, your edits to the rule are lost.</p>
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
