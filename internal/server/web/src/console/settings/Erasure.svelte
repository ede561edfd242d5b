<script lang="ts">
  import Erase from '../members/Erase.svelte'
  import LinesField from './LinesField.svelte'
  import { lines } from './words'

  const keysMax = 1000

  let text = $state('')
  let erasing = $state(false)
  const keys = $derived(lines(text))

  function close(erased: boolean) {
    erasing = false
    if (erased) text = ''
  }
</script>

<section class="card panel" aria-label="Erase users">
  <p class="quiet">
    Erasure deletes what Usher stores about a user. The audit log records the number of IDs, not the IDs.
  </p>
  <LinesField label="User IDs or anonymous IDs" hint="One on each line, at most 1,000." rows={6} bind:value={text} />
  <div class="actions">
    <button class="button danger" disabled={!keys.length || keys.length > keysMax} onclick={() => (erasing = true)}>
      Erase
    </button>
  </div>
</section>
{#if erasing}<Erase {keys} {close} />{/if}

<style>
  section {
    max-width: 760px;
  }
</style>
