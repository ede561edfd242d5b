<script lang="ts">
  import type { State } from './state'

  let { of }: { of: State } = $props()
</script>

<span class="tag {of.tone}" data-testid="state" title={of.meaning}>{of.label}</span>

<style>
  span {
    white-space: nowrap;
  }
  .good {
    background: var(--in-soft);
    color: var(--ink);
  }
  .slow {
    background: var(--attention-soft);
    color: var(--attention);
  }
  .bad {
    background: var(--error-soft);
    color: var(--error);
  }
</style>
