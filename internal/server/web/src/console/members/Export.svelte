<script lang="ts">
  import { onMount } from 'svelte'
  import { question } from '../ask'
  import Dialog from '../manage/Dialog.svelte'
  import TextField from '../manage/TextField.svelte'
  import { refusalOf } from '../rest'
  import { reach } from '../who.svelte'

  /** Downloads an audience's members as CSV. `sample` are members whose traits are offered. */
  let { audience, sample, close }: { audience: string; sample: string[]; close: () => void } = $props()

  const offeredMax = 60

  let offered = $state.raw<string[]>([])
  let chosen = $state<string[]>([])
  let others = $state('')

  onMount(async () => {
    const users = await Promise.allSettled(sample.map((key) => question('session', { key })))
    const names = users.flatMap((u) => (u.status === 'fulfilled' ? Object.keys(u.value.traits ?? {}) : []))
    // The route splits names at commas.
    offered = [...new Set(names.filter((name) => !name.includes(',')))].sort().slice(0, offeredMax)
  })

  async function submit() {
    const traits = [...new Set([...chosen, ...others.split(',').map((name) => name.trim())])].filter(Boolean)
    const query = new URLSearchParams(traits.map((name) => ['traits', name])).toString()
    const response = await reach(`console/v1/audiences/${encodeURIComponent(audience)}/export?${query}`, {})
    if (!response.ok) throw await refusalOf(response)
    // Read whole, so that an interrupted export never becomes a file.
    const file = await response.blob().catch((cause) => {
      throw new Error('The export was interrupted. Try again.', { cause })
    })
    const href = URL.createObjectURL(file)
    Object.assign(document.createElement('a'), { href, download: `${audience}.csv` }).click()
    setTimeout(() => URL.revokeObjectURL(href), 60_000)
    close()
  }
</script>

<Dialog title="Export members" verb="Download CSV" {submit} {close}>
  <p>Each row has the member's ID, the entry time and the traits that you choose.</p>
  {#if offered.length}
    <div class="traits" role="group" aria-label="Traits">
      {#each offered as name (name)}
        <label class="check">
          <input type="checkbox" value={name} bind:group={chosen} /><span class="one-line">{name}</span>
        </label>
      {/each}
    </div>
  {/if}
  <TextField
    label="Other traits"
    hint="Separated by commas. A dot reads a nested value, as in address.city."
    bind:value={others}
  />
</Dialog>

<style>
  .traits {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(150px, 1fr));
    gap: 4px 12px;
  }
</style>
