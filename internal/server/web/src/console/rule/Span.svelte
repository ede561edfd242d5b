<script lang="ts">
  import Duration from './Duration.svelte'

  /** A form for a duration. */
  let { label, value, put, done }: { label: string; value: unknown; put: (to: string) => void; done: () => void } =
    $props()
</script>

<form
  novalidate
  onsubmit={(e) => {
    e.preventDefault()
    done()
  }}
>
  <span>{label}</span>
  <Duration {value} {put} />
  <button class="button">Done</button>
</form>
