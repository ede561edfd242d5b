<script lang="ts">
  import type { QueryResponse } from '../api'
  import { keepAsking, question } from '../ask'
  import { live } from '../live.svelte'
  import { inWords } from '../rule/findings'
  import { quoted, sentence } from '../words'
  import { adviceWithOriginal } from './effective'

  interface Props {
    key: string
    /** The name of the followed audience that has its end. */
    endsWith?: string
  }

  /** What doctor finds about an audience: its definition, its events and its destinations. */
  let { key, endsWith }: Props = $props()

  const every = 30_000 // ms; a node reuses its sample of the events for longer
  const version = $derived(live.row(key)?.version)
  let findings = $state<NonNullable<QueryResponse<'doctor'>['findings']>>([])

  $effect(() => {
    const audience = key
    void version
    findings = []
    return keepAsking(every, async (signal) => {
      findings = (await question('doctor', { audience }, signal)).findings ?? []
    })
  })

  const subject = ({ check, about = '' }: (typeof findings)[number]) => {
    if (check === 'destinations') return `Destination ${about}`
    if (check === 'events') return 'Recent events'
    return about === key ? 'Definition' : sentence(about.replace(/[:/]/, ' ')).replace(/\.$/, '')
  }
</script>

{#if findings.length}
  <ul aria-label="Needs attention">
    {#each findings as f, i (i)}
      <li class={f.severity === 'error' ? 'failure' : 'warning'}>
        <p><b>{subject(f)}:</b> {quoted(f.found)}</p>
        {#if f.remedy}<p>{adviceWithOriginal(inWords({ message: '', remedy: f.remedy }), endsWith)}</p>{/if}
      </li>
    {/each}
  </ul>
{/if}

<style>
  ul {
    display: grid;
    gap: 8px;
    margin: 0;
    padding: 0;
    list-style: none;
    overflow-wrap: anywhere;
  }
  ul > li {
    white-space: normal;
  }
  p + p {
    color: var(--ink-2);
  }
</style>
