<script lang="ts">
  import { untrack } from 'svelte'
  import { Latest } from '../manage/request.svelte'
  import { describeModel, type ModelDetail } from './models'
  import { unmatchedShare } from './words'

  /** The share of recent events whose id finds no row of a model. It is read again after each load. */
  let { name, loadedAt }: { name: string; loadedAt?: string } = $props()

  const detail = new Latest<ModelDetail>()
  const load = $derived(loadedAt && `${name} ${loadedAt}`) // unlike a prop, it stays the same through a poll

  $effect(() => {
    if (load) void detail.read(() => describeModel(untrack(() => name)))
  })
</script>

{#if detail.error}
  <span title={detail.error}>Unknown</span>
{:else}
  {unmatchedShare(detail.value?.matches ?? [])}
{/if}
