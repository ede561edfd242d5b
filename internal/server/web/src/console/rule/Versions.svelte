<script lang="ts">
  import { diffLines } from 'diff'
  import type { Schemas } from '../api'
  import { question } from '../ask'
  import { live } from '../live.svelte'
  import Loading from '../Loading.svelte'
  import { when } from '../words'
  import type { Draft } from './draft.svelte'

  /** The versions of an audience. To go back to one makes a draft of it. */
  let { key, draft }: { key: string; draft: Draft } = $props()

  type Version = Schemas['BusVersion']

  let open = $state(false)
  let all = $state.raw<Version[]>([])
  let next = $state<number>() // undefined until the first are known
  let trouble = $state('')
  let of = $state<HTMLElement>()

  async function read(before = 0) {
    try {
      const found = await question('versions', { audience: key, before })
      ;[all, next, trouble] = [before ? [...all, ...found.versions] : found.versions, found.next, '']
    } catch (error) {
      trouble = (error as Error).message
    }
  }

  /** The lines in which a version differs from the one before it. */
  const difference = (v: Version, before?: Version) =>
    before && v.change === 'changed' ? diffLines(before.yaml ?? '', v.yaml ?? '').filter((part) => part.added || part.removed) : []

  function toggle() {
    open = !open
    if (open) void read()
  }

  function take(v: Version) {
    draft.edit(() => v.yaml ?? '')
    open = false
  }
</script>

<svelte:window onpointerdown={(e) => of && !of.contains(e.target as Node) && (open = false)} onkeydown={(e) => e.key === 'Escape' && (open = false)} />

<div class="versions" bind:this={of}>
  <button class="button" aria-expanded={open} onclick={toggle}>Version {draft.stored.version} <span aria-hidden="true">▾</span></button>
  {#if open}
    <section class="card" aria-label="Versions">
      {#if trouble}<p class="quiet">{trouble}</p>{:else if next === undefined && !all.length}<Loading />{/if}
      <ul>
        {#each all as v, i (v.revision)}
          <li>
            <div>
              <b>{v.change === 'removed' ? 'Deleted' : `Version ${v.version}`}</b>
              <span class="quiet">{when(Date.parse(v.at), live.now)}{v.by ? `, by ${v.by}` : ''}</span>
            </div>
            {#if v.change !== 'removed' && i > 0}<button class="button" onclick={() => take(v)}>Restore as draft</button>{:else if i === 0 && v.change !== 'removed'}<span class="quiet">active</span>{/if}
            {#each difference(v, all[i + 1]) as part, n (n)}<pre class:added={part.added}><svelte:element this={part.added ? 'ins' : 'del'}>{part.value.trimEnd()}</svelte:element></pre>{/each}
          </li>
        {/each}
      </ul>
      {#if next}<button class="more" onclick={() => read(next)}>Older versions</button>{/if}
    </section>
  {/if}
</div>

<style>
  .versions {
    position: relative;
  }
  section {
    position: absolute;
    z-index: 3;
    top: 38px;
    right: 0;
    width: 400px;
    max-width: calc(100vw - 32px);
    max-height: 60vh;
    border-color: var(--edge);
    box-shadow: 0 8px 24px rgb(0 0 0 / 16%);
    overflow: auto;
  }
  section > p {
    padding: 10px 14px;
  }
  li {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    justify-content: space-between;
    gap: 2px 12px;
    min-height: 50px;
    border-top: 1px solid var(--line);
    padding: 6px 14px;
  }
  li:first-child {
    border: 0;
  }
  li div > * {
    display: block;
  }
  b {
    font-weight: 620;
  }
  pre {
    width: 100%;
    margin: 0;
    border-radius: 3px;
    padding: 0 6px;
    background: var(--sunk);
    color: var(--ink-2);
    font-size: 11px;
    line-height: 18px;
    overflow-x: auto;
  }
  pre.added {
    background: var(--draft-soft);
    color: var(--ink);
  }
  ins {
    text-decoration: none;
  }
  li .button {
    height: 28px;
  }
  .more {
    width: 100%;
    border: 0;
    border-top: 1px solid var(--line);
    padding: 9px;
    background: none;
    font-weight: 560;
  }
  @media (max-width: 699px) {
    section {
      right: auto;
      left: 0;
    }
  }
</style>
