<script lang="ts">
  import type { Snippet } from 'svelte'
  import { milliseconds } from './words'
  import type { Told } from './visitor.svelte'

  /** What an audience put into the page: the only yellow there is. */
  let { change, children }: { change: Told; children: Snippet } = $props()
</script>

<div class="gift">
  <div class="box">{@render children()}</div>
  <p class="note">
    {#if change.pageMs !== undefined}
      shown {milliseconds(change.pageMs)} after your click, including at most {milliseconds(change.usherMs)} in Usher
    {:else}
      triggered by a timer, {milliseconds(change.usherMs)} after the deadline
    {/if}
  </p>
</div>

<style>
  .gift {
    animation: arrive 120ms ease-out;
  }
  .box {
    display: flex;
    align-items: center;
    gap: 16px;
    border-radius: 10px;
    padding: 16px 20px;
    background: #ffd84d;
    color: #1f1a00;
  }
  .box :global(p) {
    flex: 1;
  }
  .box :global(div) {
    flex: 1;
  }
  .box :global(button:not(.product)) {
    flex: none;
    margin: 8px 8px 0 0;
    border: 1px solid #7a6a1c;
    color: #1f1a00;
  }
  .box :global(button.dark:not(.product)) {
    margin: 0;
    border-color: transparent;
    background: #1f1a00;
    color: #ffe98f;
  }
  .note {
    margin: 4px 16px 0 0;
    color: var(--in);
    font-size: 12px;
    text-align: right;
  }
  @keyframes arrive {
    from {
      opacity: 0;
      transform: translateY(-6px);
    }
  }
</style>
