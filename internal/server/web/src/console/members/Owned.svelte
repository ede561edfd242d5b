<script lang="ts">
  import { question } from '../ask'
  import Deliveries from '../destinations/Deliveries.svelte'
  import { Polled } from '../manage/request.svelte'
  import { capitalized, nouns } from '../nouns'
  import { person } from '../route.svelte'
  import { dated, short } from '../words'

  /** A page of a user's entities, such as orders, and the deliveries of both. Others may own some of `claimed`. */
  let { key, linked, claimed }: { key: string; linked: string[]; claimed: string[] } = $props()

  const pageSize = 20
  const { compare } = new Intl.Collator('en', { numeric: true })
  let page = $state(0)

  const pages = $derived(Math.ceil(claimed.length / pageSize))
  const keys = $derived([...claimed].sort((a, b) => compare(b, a)).slice(page * pageSize, (page + 1) * pageSize))
  const found = new Polled(5000, (signal) => Promise.all(keys.map((key) => question('session', { key }, signal))))
  const owned = $derived((found.value ?? []).filter((e) => [key, ...linked].includes(e.userId || e.anonymousId || '')))
  const title = $derived(capitalized([...new Set(claimed.map((k) => nouns(k.split(':')[0])))].join(', ')))

  function turn() {
    page = (page + 1) % pages
    void found.refresh()
  }
</script>

{#if owned.length || pages > 1 || found.error}
  <div class="manage" style:margin-bottom="14px">
    <section class="card panel" aria-label={title}>
      <div class="heading">
        <h2>{title}</h2>
        {#if pages > 1}<button class="button small" onclick={turn}>Page {page + 1} of {pages} ›</button>{/if}
      </div>
      {#if found.error}<p class="quiet" role="status">{found.error}</p>{/if}
      <div class="actions">
        {#each owned as { key, ownedAt, at } (key)}
          <a class="button" href={person(key)}>{short(key)} <time class="quiet">{dated(ownedAt || at)}</time></a>
        {/each}
      </div>
    </section>
  </div>
{/if}
{#if found.value || found.error}<Deliveries {key} {linked} owned={owned.map((e) => e.key)} />{/if}
