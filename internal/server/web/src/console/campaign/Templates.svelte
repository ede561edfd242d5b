<script lang="ts">
  import { listed } from '../rule/sentence'
  import { obstacle } from './obstacle'
  import { missing, offered, roles, type Site } from './templates'

  /** Offers the templates, and says which of them the site's events do not fit. */
  let { site, choose }: { site: Site; choose: (name: string) => void } = $props()
</script>

<div role="group" aria-label="Templates">
  {#each offered(site) as template (template.name)}
    {@const lacking = missing(template, site).map((role) => roles[role][1].toLowerCase())}
    {@const blocked = obstacle(template, site)}
    <button class="card" onclick={() => choose(template.name)}>
      <b>{template.name}</b>
      <span>{template.description}</span>
      {#if lacking.length}<span class="lacking">Found no event for {listed(lacking, 'or')}.</span>{/if}
      {#if blocked}<span class="lacking">{blocked}</span>{/if}
    </button>
  {/each}
</div>

<style>
  div {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(min(240px, 100%), 1fr));
    gap: 14px;
  }
  button {
    display: grid;
    align-content: start;
    gap: 4px;
    padding: 16px 18px;
    color: inherit;
    text-align: left;
  }
  button:hover {
    background: var(--sunk);
  }
  .lacking {
    color: var(--attention);
  }
</style>
