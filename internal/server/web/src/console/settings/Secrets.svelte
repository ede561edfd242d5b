<script lang="ts">
  import Dialog from '../manage/Dialog.svelte'
  import TextField from '../manage/TextField.svelte'

  /** Shows secrets that cannot be read again, by their labels. */
  let { title, secrets, close }: { title: string; secrets: Record<string, string>; close: () => void } = $props()

  let copied = $state('')

  async function copy(label: string, secret: string) {
    await navigator.clipboard.writeText(secret)
    copied = label
  }
</script>

<Dialog {title} {close}>
  <p class="warning">Copy this now. It cannot be shown again.</p>
  {#each Object.entries(secrets) as [label, secret] (label)}
    <div class="secret">
      <TextField {label} value={secret} class="mono" readonly onfocus={(e) => e.currentTarget.select()} />
      <button type="button" class="button" onclick={() => copy(label, secret)}>
        {copied === label ? 'Copied' : 'Copy'}<span class="unseen"> {label}</span>
      </button>
    </div>
  {/each}
</Dialog>

<style>
  .secret {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    gap: 8px;
    align-items: end;
  }
</style>
