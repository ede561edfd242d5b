<script lang="ts">
  import { live } from './live.svelte'
  import { person } from './route.svelte'
  import { byTime, cause, clock, elapsed, short } from './words'

  const changesMax = 3 // of one happening
</script>

<section class="card" aria-label="Live transitions">
  <h2>
    Live transitions
    {#if live.thinned && !live.held}<span class="quiet">{live.thinned.shown} of {live.thinned.all} per second</span>{/if}
    <button aria-pressed={live.held} aria-keyshortcuts="Space" onclick={() => (live.held = !live.held)}>{live.held ? 'Resume' : 'Pause'} <kbd aria-hidden="true">space</kbd></button>
  </h2>
  <ol>
    {#each live.feed as h (h.id)}
      {@const entered = h.changes.filter((c) => c.type === 'entered')}
      {@const changes = [...entered, ...h.changes.filter((c) => c.type === 'exited')]}
      {@const shown = changes.length > changesMax ? changes.slice(0, changesMax - 1) : changes}
      <li>
        <div>
          <a href={person(h.key, changes[0]?.audience, h.at)} title={h.key}>{short(h.key, 24)}</a>
          <span class="cause one-line quiet">
            {#if byTime(h.cause)}<svg viewBox="0 0 12 12" aria-label="Timer"><circle cx="6" cy="6" r="5" /><path d="M6 3v3l2 1.5" /></svg>{/if}
            {h.event ?? (h.turned ? elapsed(h.turned, entered.length > 0) : cause(h.cause))}
          </span>
          <time>{clock(h.at)}</time>
        </div>
        {#each shown as c (c.audience)}
          <p class={c.type} class:shadow={c.shadow}>
            <svg viewBox="0 0 14 12" aria-label={c.type === 'entered' ? 'Entered' : 'Exited'}>
              {#if c.type === 'entered'}<path d="M0 6h9M6 2.5 9.5 6 6 9.5M12.5 1v10" />{:else}<path d="M1.5 1v10M4 6h9M9.5 2.5 13 6l-3.5 3.5" />{/if}
            </svg>
            <span class="one-line">{live.nameOf(c.audience)}</span>
          </p>
        {/each}
        {#if shown.length < changes.length}<p class="quiet">and {changes.length - shown.length} more</p>{/if}
      </li>
    {:else}
      <li class="quiet">No transitions since this page was opened.</li>
    {/each}
  </ol>
</section>

<style>
  section {
    position: sticky;
    top: 14px;
    overflow: hidden;
  }
  h2 {
    display: flex;
    align-items: center;
    gap: 8px;
    height: 42px;
    padding: 0 14px;
    font-size: 13px;
    font-weight: 620;
  }
  h2 span {
    font-weight: 400;
    font-size: 12px;
  }
  h2 button {
    margin-left: auto;
    border: 0;
    padding: 4px 0;
    background: none;
    color: var(--ink-2);
  }
  kbd {
    margin-left: 4px;
  }
  ol {
    max-height: calc(100vh - 190px);
    min-height: 300px;
    overflow: hidden;
  }
  li {
    border-top: 1px solid var(--line);
    padding: 7px 14px;
    animation: come 120ms ease-out;
  }
  @keyframes come {
    from {
      transform: translateY(-12px);
    }
  }
  li div {
    display: flex;
    align-items: baseline;
    gap: 8px;
  }
  li a {
    flex: none;
    font-weight: 620;
  }
  .cause {
    font-size: 12px;
  }
  .cause svg {
    width: 11px;
    vertical-align: -1px;
  }
  time {
    margin-left: auto;
    color: var(--ink-2);
    font-size: 12px;
    font-variant-numeric: tabular-nums;
  }
  svg {
    fill: none;
    stroke: currentColor;
    stroke-width: 1.4;
  }
  p {
    display: flex;
    align-items: center;
    gap: 8px;
    line-height: 18px;
  }
  p svg {
    flex: none;
    width: 13px;
    color: var(--ink-3);
    stroke-width: 1.7;
  }
  .entered svg {
    color: var(--in);
  }
  .shadow svg {
    color: var(--draft);
  }
  @media (max-width: 899px) {
    section {
      position: static;
    }
    ol {
      max-height: none;
    }
    kbd {
      display: none;
    }
    li:nth-child(n + 13) {
      display: none;
    }
  }
</style>
