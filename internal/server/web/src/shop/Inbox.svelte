<script lang="ts">
  import { onMount } from 'svelte'
  import { euros } from './goods'
  import type { Visitor } from './visitor.svelte'

  /** The messages that the demo's destination and campaigns have delivered for this visitor, and test messages. */
  let { you }: { you: Visitor } = $props()

  interface Reminder {
    id: string
    subject: string
    cart: { name: string; price: number }[] | null
    test: boolean
  }

  let reminders = $state.raw<Reminder[]>([])

  async function check() {
    if (!you.id || document.hidden) return
    const response = await fetch(`inbox/${encodeURIComponent(you.id)}`)
    if (response.ok) reminders = await response.json()
    you.done.reminder = reminders.some((r) => !r.test)
  }

  onMount(() => {
    const timer = setInterval(() => check().catch(() => {}), 1000) // the next check retries
    return () => clearInterval(timer)
  })
</script>

<ul aria-live="polite">
  {#each reminders as reminder (reminder.id)}
    <li>
      <b>{reminder.test ? 'Test: ' : ''}{reminder.subject}</b>
      {#each reminder.cart ?? [] as item, i (i)}<p><span>{item.name}</span>{euros(item.price)}</p>{/each}
    </li>
  {/each}
</ul>
<p class="note">
  {#if reminders.length}
    Sent over HTTP by a <a href="console#/destinations" target="_blank" rel="noopener">destination</a>.
  {:else}
    Empty. Leave a checkout unpaid for ten seconds to get a reminder.
  {/if}
</p>

<style>
  li {
    margin-bottom: 6px;
    border-radius: 8px;
    padding: 8px 12px;
    background: #ffd84d;
    color: #1f1a00;
  }
  li p {
    display: flex;
    justify-content: space-between;
    gap: 8px;
  }
  .note {
    color: var(--ink-2);
    font-size: 12px;
  }
  a {
    color: inherit;
  }
</style>
