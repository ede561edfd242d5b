<script lang="ts">
  import type { Schemas } from '../api'
  import { nouns } from '../nouns'
  import { dated, sentence } from '../words'
  import type { Finding } from './draft.svelte'

  /** What missing or discarded history means for a campaign. The node's finding and its remedy are one step below. */
  let { finding, extent = '' }: { finding: Omit<Finding, 'severity'>; extent?: string } = $props()

  const day = (at: string) => new Date(at).toLocaleDateString('en-GB', { dateStyle: 'medium' })

  function gapInWords({ events = [], since = '', completeAt, admits, scope }: Schemas['HistoryCondition']): string {
    const names = events.includes('*') ? 'events' : new Intl.ListFormat('en-GB').format(new Set(events))
    const known = `This counts ${names} only from ${dated(Date.parse(since))} on`
    const consequence = admits ? `${nouns(scope)} with earlier ones can enter by mistake` : 'earlier ones are missing'
    return `${known}, so ${consequence}.${completeAt ? ` The history will be complete on ${day(completeAt)}.` : ''}`
  }

  const words = $derived.by(() => {
    if (finding.gap) return gapInWords(finding.gap)
    if (finding.discards) return 'This discards past events that were imported. An engineer can load them again.'
    const final = finding.message.includes('undoing it does not') ? ' Undoing it does not bring them back.' : ''
    return `This change can discard older events that were counted so far.${final}`
  })
</script>

<p>{words} {extent}</p>
<details>
  <summary>Technical details</summary>
  <p>{sentence(finding.message)} {sentence(finding.remedy)}</p>
</details>

<style>
  details {
    color: var(--ink-2);
    font-size: 12px;
    overflow-wrap: anywhere;
  }
  summary {
    width: fit-content;
    line-height: 24px;
    cursor: pointer;
  }
</style>
