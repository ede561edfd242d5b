<script lang="ts">
  import { onMount } from 'svelte'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import Dialog from '../manage/Dialog.svelte'
  import { debounced, Latest } from '../manage/request.svelte'
  import { instantText } from '../timing/dates'
  import { count } from '../words'
  import type { Announcement } from './dates'
  import { definitionOf, loadStored } from './original.svelte'
  import { previews, recipientsOf, shortfalls } from './reach'

  interface Props {
    announcements: Announcement[]
    /** The text of each definition that the change stores. */
    definitions: string[]
    /** By audience: the recipients, if they are counted already. */
    reached?: Record<string, number | undefined>
    submit: () => Promise<unknown>
    close: () => void
  }

  /** Says how many get an announcement, and from which destinations, and only then lets the user confirm it. */
  let { announcements, definitions, reached = {}, submit, close }: Props = $props()

  const counted = new Latest<Record<string, number>>()
  const drafted = (key: string) => definitions.map(definitionOf).find((d) => d.audience === key)

  async function countRecipients(signal: AbortSignal): Promise<Record<string, number>> {
    const keys = announcements.map((a) => a.audience).filter((key) => reached[key] === undefined)
    if (!keys.length) return {}
    const stored = await Promise.all(keys.filter((key) => !drafted(key)).map(loadStored))
    const all = await previews([...definitions, ...stored.map((s) => s.yaml)].join('\n---\n'), undefined, signal)
    return Object.fromEntries(keys.map((key) => [key, recipientsOf(all, key).people]))
  }

  onMount(() => debounced(counted, countRecipients))
</script>

<Dialog title="Schedule the announcement?" verb={counted.value || counted.error ? 'Schedule' : ''} {submit} {close}>
  {#each announcements as announcement (announcement.audience)}
    {@const { audience, start, end, tz, senders } = announcement}
    {@const recipients = reached[audience] ?? counted.value?.[audience]}
    <p>
      <b>{drafted(audience)?.name ?? live.nameOf(audience)}</b> starts on {instantText(start!, tz)}.
      {#if recipients !== undefined}
        As of today, it has <b>about {count(recipients, 'recipient')}</b>, before
        {reached[audience] === undefined ? 'opt-outs, ' : ''}limits and the holdout are applied.
      {/if}
      People who qualify after the start get it too{end ? `, until ${instantText(end, tz)}` : ''}.
    </p>
    {#each senders as { destination, channel } (destination)}
      <p>It is sent by <b>{destination}</b>{channel ? `, on the channel ${channel}` : ''}.</p>
    {:else}
      <p class="warning">No destination sends it.</p>
    {/each}
    {#each shortfalls(announcement, recipients ?? 0) as warning (warning)}<p class="warning">{warning}</p>{/each}
  {/each}
  {#if counted.error}
    <p class="warning">The recipients could not be counted: {counted.error}</p>
  {:else if !counted.value}
    <Loading what="Counting the recipients" />
  {/if}
</Dialog>
