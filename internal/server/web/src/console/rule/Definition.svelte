<script lang="ts">
  import { onMount, type Snippet, untrack } from 'svelte'
  import { ask } from '../ask'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { catalog } from './catalog.svelte'
  import type { Draft } from './draft.svelte'
  import Sentence from './Sentence.svelte'
  import Yaml from './Yaml.svelte'

  /** A draft as a sentence, or the form in `children`, and as YAML. `compact` hides the YAML on phones. */
  let { draft, compact, children }: { draft: Draft; compact: boolean; children?: Snippet } = $props()

  let words = $state.raw<[string, string][]>()

  async function loadWords() {
    if (!words?.length) words = await ask<[string, string][]>('console/words').catch(() => [])
  }

  onMount(() => {
    if (!children) void catalog.readModels()
  })

  $effect(() => {
    if (live.lost === undefined) void untrack(loadWords)
  })
</script>

<section class="card rule" aria-label="Definition">
  {#if children}{@render children()}{:else}<Sentence {draft} />{/if}
  <div class="yaml" class:compact>
    <h2>YAML <span class="quiet">synced with the builder</span></h2>
    {#if words}<Yaml {draft} {words} />{:else}<Loading />{/if}
  </div>
</section>

<style>
  .rule {
    display: grid;
    grid-template-columns: minmax(0, 9fr) minmax(0, 5fr);
    margin-bottom: 14px;
  }
  .yaml {
    display: grid;
    grid-template: auto 1fr / minmax(0, 1fr);
    min-width: 0;
    border-left: 1px solid var(--line);
    padding: 14px 0 0;
  }
  h2 {
    padding: 0 18px 6px;
    font-size: 13px;
    font-weight: 620;
  }
  h2 span {
    margin-left: 6px;
    font-weight: 400;
  }
  @media (max-width: 899px) {
    .rule {
      grid-template-columns: minmax(0, 1fr);
    }
    .yaml {
      border-top: 1px solid var(--line);
      border-left: 0;
    }
  }
  @media (max-width: 699px) {
    .compact {
      display: none;
    }
  }
</style>
