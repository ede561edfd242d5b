<script lang="ts">
  import Actor from './Actor.svelte'
  import Inbox from './Inbox.svelte'
  import { instant, type Visitor } from './visitor.svelte'
  import { clock, milliseconds, nameOf, ours, passed, reason, span } from './words'

  /** What Usher decides about you, and why. */
  let { you }: { you: Visitor } = $props()

  const audiences = $derived([...Object.keys(ours), ...Object.keys(you.members).filter((a) => !ours[a])])
  const started = $derived(you.happened.find((h) => h.what === 'checkout'))
  const silent = $derived(you.page === 'checkout' && started ? Math.min(10, Math.floor((you.now - started.at) / 1000)) : 0)
</script>

<aside aria-label="Your session in Usher">
  <h1><i class:live={you.connected}></i>Your session in Usher{#if you.id}<a href="console#/people/{encodeURIComponent(you.id)}" target="_blank" rel="noopener">console ›</a>{/if}</h1>
  <section>
    <h2>Try it</h2>
    <ol>
      <li class:done={you.looked.length > 0} data-try="browse">Open a product to see recommendations</li>
      <li class:done={you.done.pricing} data-try="pricing">View Pricing three times<span>{you.done.pricing ? 3 : Math.min(you.pricing ?? 0, 3)} of 3</span></li>
      <li class:done={you.done.failover} data-try="failover">Stop the node that holds your actor</li>
      <li class:done={you.done.checkout} data-try="checkout">Start checkout, then wait ten seconds<span>{you.done.checkout ? '10 s' : silent ? silent + ' s' : ''}</span></li>
      <li class:done={you.done.reminder} data-try="reminder">Find the reminder in your inbox</li>
      <li class:done={you.done.paid} data-try="paid">Pay to exit all audiences</li>
    </ol>
    <p class="lift">Do reminders work? Open the <a href="console#/lift/cart-reminder-simulated" target="_blank" rel="noopener">lift report of the simulated visitors</a>.</p>
  </section>
  <section aria-label="Your actor">
    <h2>Your actor</h2>
    <Actor {you} />
  </section>
  <section aria-label="Your inbox">
    <h2>Your inbox</h2>
    <Inbox {you} />
  </section>
  <section>
    <h2>Your audiences</h2>
    <ul aria-live="polite">
      {#each audiences as audience (audience)}
        {@const member = you.members[audience]}
        {@const ends = member?.expiresAt ? instant(member.expiresAt) : 0}
        <li class="audience" class:member data-audience={audience}>
          <b>{nameOf(audience)}</b><em>{member ? 'member' : 'not a member'}</em>
          <p>
            {member ? (ours[audience]?.in ?? reason(member)) : ours[audience]?.not}{#if ends > you.now}; exits in {span(ends - you.now)}{/if}
          </p>
          {#if member && ends > you.now}
            <progress aria-label="Time left" max={ends - instant(member.at)} value={ends - you.now}></progress>
          {/if}
        </li>
      {/each}
    </ul>
  </section>
  <section>
    <h2>Activity</h2>
    <ul class="feed">
      {#each you.happened as h (h.id)}
        <li>
          <time>{clock(h.at)}</time>
          <div>
            {#if h.byTime}
              <svg viewBox="0 0 12 12" aria-label="Timer"><circle cx="6" cy="6" r="5" /><path d="M6 3v3l2 1.5" /></svg>
              <b>{passed(h.changes[0]!)}</b>
            {:else}
              {h.verb} <b>{h.what}</b>
            {/if}
            {#each h.changes as c (c.audience + c.at + c.type)}
              <p class="change" class:left={c.type === 'exited'}>
                <span>{c.type === 'entered' ? '→| ' : '|→ '}</span><b>{nameOf(c.audience)}</b><em>{milliseconds(c.usherMs)}</em>
                {#if reason(c)}<small>{reason(c)}</small>{/if}
              </p>
            {/each}
          </div>
        </li>
      {/each}
    </ul>
  </section>
</aside>

<style>
  aside {
    border-left: 1px solid var(--edge);
    background: var(--page);
  }
  h1 {
    display: flex;
    align-items: center;
    gap: 10px;
    height: 61px;
    padding: 0 20px;
    background: var(--card);
    font-size: 14px;
    font-weight: 620;
  }
  h1 a {
    margin-left: auto;
    color: var(--ink-2);
    font-size: 12px;
    font-weight: 400;
    text-decoration: none;
  }
  h1 a:hover {
    text-decoration: underline;
  }
  i {
    width: 7px;
    height: 7px;
    border-radius: 50%;
    background: var(--edge);
  }
  i.live {
    background: var(--in-fill);
  }
  section {
    border-top: 1px solid var(--line);
    padding: 14px 20px 16px;
  }
  h2 {
    margin-bottom: 6px;
    font-size: 13px;
    font-weight: 620;
  }
  ol li {
    display: flex;
    align-items: center;
    gap: 8px;
    padding: 3px 0;
  }
  ol li::before {
    content: '';
    flex: none;
    width: 14px;
    height: 14px;
    border: 1.5px solid var(--edge);
    border-radius: 50%;
  }
  ol li.done {
    color: var(--ink-2);
  }
  ol li.done::before {
    border-color: var(--in-fill);
    background: var(--in-fill);
  }
  .lift {
    margin-top: 6px;
    color: var(--ink-2);
  }
  .lift a {
    color: var(--in);
  }
  ol span {
    margin-left: auto;
    color: var(--in);
    font-variant-numeric: tabular-nums;
  }
  .audience {
    display: grid;
    grid-template-columns: 1fr auto;
    margin-top: 8px;
    border: 1px solid var(--line);
    border-radius: 8px;
    padding: 7px 12px 8px 13px;
    color: var(--ink-2);
    font-size: 12px;
    line-height: 17px;
  }
  .audience b {
    font-size: 13px;
    font-weight: 620;
  }
  em {
    font-style: normal;
    font-weight: 560;
  }
  .audience p {
    grid-column: 1 / -1;
  }
  .member {
    border-color: var(--in-fill);
    border-left-width: 5px;
    padding-left: 9px;
    background: var(--card);
    color: var(--ink);
  }
  .member em,
  .change em {
    color: var(--in);
  }
  progress {
    grid-column: 1 / -1;
    appearance: none;
    width: 100%;
    height: 4px;
    margin-top: 5px;
    border: 0;
    border-radius: 2px;
    overflow: hidden;
    background: var(--in-soft);
  }
  progress::-webkit-progress-bar {
    background: var(--in-soft);
  }
  progress::-webkit-progress-value {
    background: var(--in-fill);
  }
  progress::-moz-progress-bar {
    background: var(--in-fill);
  }
  .feed > li {
    display: grid;
    grid-template-columns: 78px 1fr;
    gap: 6px;
    border-bottom: 1px solid var(--line);
    padding: 6px 0;
    font-size: 12.5px;
  }
  time {
    color: var(--ink-3);
    font-size: 12px;
    font-variant-numeric: tabular-nums;
  }
  .feed svg {
    width: 12px;
    vertical-align: -1px;
    fill: none;
    stroke: currentColor;
    stroke-width: 1.3;
  }
  .change {
    display: grid;
    grid-template-columns: 22px 1fr auto;
  }
  .change span {
    color: var(--in);
    font-weight: 700;
  }
  .change.left span {
    color: var(--ink-3);
  }
  small {
    grid-column: 2 / -1;
    color: var(--ink-2);
    font-size: 12px;
    line-height: 16px;
  }
</style>
