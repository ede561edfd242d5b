<script lang="ts">
  import { onMount } from 'svelte'
  import type { Visitor } from './visitor.svelte'

  /** Shows which node holds the visitor's actor, and stops that node or adds one. */
  let { you }: { you: Visitor } = $props()

  interface Node {
    name: string
    pid?: number
    responds: boolean
    partitions: number[]
  }

  interface Placement {
    partition: number
    nodes: Node[]
  }

  interface Failover {
    from: string
    to: string
    tookMs: number
  }

  const pollEvery = 400

  let placement = $state.raw<Placement>()
  let ended = $state(false)
  let busy = $state(false)
  let outcome = $state('')

  const path = $derived(`cluster/visitors/${encodeURIComponent(you.id)}`)
  const holds = (node: Node): boolean => node.partitions.some((p) => p === placement?.partition)
  const holder = $derived(placement?.nodes.find((node) => node.responds && holds(node)))
  const count = (n: number, noun: string): string => `${n} ${noun}${n === 1 ? '' : 's'}`

  async function request<T>(method: string, url: string): Promise<T> {
    const response = await fetch(url, { method }).catch(() => undefined)
    ended = !response
    you.connected = !ended
    if (!response) throw new Error('The demo is not responding.')
    const body = await response.json()
    if (!response.ok) throw new Error(body.message)
    return body
  }

  async function refresh(): Promise<void> {
    if (you.id && !document.hidden) placement = await request<Placement>('GET', path)
  }

  onMount(() => {
    let timer: ReturnType<typeof setTimeout>
    async function poll(): Promise<void> {
      await refresh().catch(() => {}) // the next poll retries
      timer = setTimeout(poll, placement ? pollEvery : pollEvery / 4)
    }
    void poll()
    return () => clearTimeout(timer)
  })

  /** Runs one change of the cluster, and shows its progress and then its result. */
  async function change(progress: string, run: () => Promise<string>): Promise<void> {
    busy = true
    outcome = progress
    const result = await run().catch((error: Error) => error.message)
    await refresh().catch(() => {})
    outcome = result
    busy = false
  }

  function stop(name: string): Promise<void> {
    return change(`Killing ${name}. Keep shopping: your events wait in the log.`, async () => {
      const { from, to, tookMs } = await request<Failover>('POST', `${path}/stop/${encodeURIComponent(name)}`)
      you.done.failover = true
      return `${from} was killed. Your actor continued on ${to} after ${(tookMs / 1000).toFixed(1)}\u00a0s.`
    })
  }

  function add(): Promise<void> {
    return change('Starting a node.', async () => {
      const { name } = await request<{ name: string }>('POST', 'cluster/nodes')
      return `${name} joined and took over its share of the partitions.`
    })
  }
</script>

{#if ended}
  <p><b>The demo has ended.</b> Start it again with <code>usher demo</code>.</p>
{:else if placement}
  <p>
    {#if holder}Runs on <b>{holder.name}</b>{:else}<b>Waits for a node</b>{/if}, in partition {placement.partition}.
    {#if you.pricing !== undefined}
      It holds {count(you.stored, 'cart item')} and {count(you.pricing, 'Pricing view')}.
    {/if}
  </p>
  <ul aria-label="Nodes">
    {#each placement.nodes as node (node.name)}
      <li class:holder={node === holder} class:silent={!node.responds}>
        <b>{node.name}</b>
        <small>{node.responds ? (node.pid ? `pid ${node.pid}` : 'external') : 'not responding'}</small>
        <span class="partitions">
          {#each node.partitions as partition (partition)}
            <span class:yours={partition === placement.partition} title="Partition {partition}">{partition}</span>
          {/each}
        </span>
      </li>
    {/each}
  </ul>
  <div class="actions">
    <button disabled={busy || !holder?.pid} onclick={() => holder && stop(holder.name)}>
      Stop {holder?.name ?? 'the node'}
    </button>
    <button disabled={busy} onclick={add}>Add a node</button>
    <a href="console#/installation" target="_blank" rel="noopener">cluster page ›</a>
  </div>
{/if}
<p class="outcome" role="status">{outcome}</p>

<style>
  ul {
    display: grid;
    grid-template-columns: repeat(3, minmax(0, 1fr));
    gap: 6px;
    margin: 8px 0;
  }
  li {
    border: 1px solid var(--line);
    border-radius: 8px;
    padding: 5px 8px 8px;
    color: var(--ink-2);
  }
  li.holder {
    border-color: var(--in-fill);
    background: var(--card);
    color: var(--ink);
  }
  li.silent {
    border-color: var(--error);
    border-style: dashed;
  }
  small {
    display: block;
    font-size: 11px;
    line-height: 14px;
  }
  .partitions {
    display: flex;
    flex-wrap: wrap;
    gap: 3px;
    min-height: 20px;
    margin-top: 5px;
  }
  .partitions span {
    width: 20px;
    border-radius: 4px;
    background: var(--line);
    color: var(--ink);
    font-size: 11px;
    text-align: center;
  }
  .partitions .yours {
    background: var(--in);
    color: var(--card);
    font-weight: 620;
  }
  .actions {
    display: flex;
    align-items: center;
    gap: 6px;
  }
  button {
    border: 1px solid var(--edge);
    border-radius: 7px;
    padding: 3px 10px;
    background: var(--card);
    font-weight: 600;
  }
  button:disabled {
    opacity: 0.55;
    cursor: default;
  }
  a {
    margin-left: auto;
    color: var(--in);
    font-size: 12px;
  }
  .outcome:not(:empty) {
    margin-top: 8px;
    font-weight: 560;
  }
</style>
