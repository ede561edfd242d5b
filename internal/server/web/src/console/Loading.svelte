<script lang="ts">
  /** Holds the place of content that has not arrived. It appears late, so that a quick response causes no flicker. */
  let { what = 'Loading' }: { what?: string } = $props()
</script>

<p class="quiet" aria-busy="true">{what}…</p>

<style>
  p {
    padding: 14px 18px;
    animation: appear 0s 150ms backwards;
  }
  @keyframes appear {
    from {
      visibility: hidden;
    }
  }
</style>
