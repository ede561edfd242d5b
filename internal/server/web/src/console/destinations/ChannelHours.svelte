<script lang="ts">
  import { untrack } from 'svelte'
  import { loadStored } from '../campaign/original.svelte'
  import { dryRun, type HoursAdvice } from '../campaign/plan'
  import { entering, previews, sum } from '../campaign/reach'
  import { people } from '../campaign/schedule'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import Dialog from '../manage/Dialog.svelte'
  import { debounced, Latest } from '../manage/request.svelte'
  import { inWords } from '../rule/findings'
  import { remove, set } from '../rule/text'
  import { type Hours, hoursText } from '../timing/hours'

  interface Props {
    /** The channel's new document. */
    text: string
    hours?: Hours
    campaigns: HoursAdvice[]
    /** Stores the channel together with the updated audiences. */
    save: (documents: string) => Promise<void>
    close: () => void
  }

  /** Names the campaigns of a channel whose hours change, and offers to give the hours to their own audiences. */
  let { text, hours, campaigns, save, close }: Props = $props()

  const reasons: Record<string, string> = {
    same: 'Its rule needs no change.',
    own: 'It keeps its own sending hours.',
    shared: 'Its audience has other uses, and stays as it is.',
    entity: 'Its messages follow the sending hours in each owner’s time zone.',
    short: 'Its rule can stop matching before the sending hours begin, which cancels the message.',
  }

  const offered = $derived([...new Set(campaigns.filter((c) => c.advice === 'copy').map((c) => c.audience))])
  let chosen = $state(untrack(() => [...offered]))
  const review = new Latest<{ documents: string; warnings: string[] }>()

  async function updated(key: string): Promise<string> {
    const { yaml } = await loadStored(key)
    return hours ? set(yaml, ['enter_during'], hours) : remove(yaml, ['enter_during'])
  }

  async function check(keys: string[], signal: AbortSignal) {
    const audiences = await Promise.all(keys.map(updated))
    const documents = [text, ...audiences].join('\n---\n')
    const { findings } = await dryRun(documents, signal)
    const warnings = findings.filter((f) => f.severity === 'warning').map(inWords)
    // An entry that an edit causes sends nothing.
    const impact = keys.length ? await previews(audiences.join('\n---\n'), undefined, signal) : []
    const silenced = sum(keys, (key) => entering(impact, key))
    if (silenced) {
      warnings.unshift(
        `${people(silenced)} waiting for the old sending hours would enter now, and get no message. To avoid that, save during the old hours, in their time zone.`,
      )
    }
    return { documents, warnings }
  }

  $effect(() => {
    const keys = [...chosen]
    review.value = undefined
    review.error = ''
    return debounced(review, (signal) => check(keys, signal))
  })
</script>

<Dialog
  title="Change the sending hours of these campaigns?"
  verb={review.value && 'Save'}
  submit={() => save(review.value!.documents)}
  {close}
>
  <p>The channel will send {hours ? `only ${hoursText(hours)}` : 'at any time'}.</p>
  {#if offered.length}
    <p class="quiet">
      {hours
        ? 'An updated rule lets people enter only in these hours. Otherwise a person could enter and exit at night, and reach the frequency cap without getting a message.'
        : 'A rule that is not updated still waits for the old sending hours.'}
    </p>
  {/if}
  {#each offered as key (key)}
    <label class="check"><input type="checkbox" value={key} bind:group={chosen} />Update {live.nameOf(key)}</label>
  {/each}
  {#each campaigns.filter((c) => c.advice !== 'copy') as { destination, audience, advice } (destination)}
    <p><b>{live.nameOf(audience)}:</b> {reasons[advice]}</p>
  {/each}
  {#if review.error}
    <p class="failure" role="alert">{review.error}</p>
  {:else if review.value}
    {#each review.value.warnings as warning, i (i)}<p class="warning">{warning}</p>{/each}
  {:else}
    <Loading what="Checking the campaigns" />
  {/if}
</Dialog>
